/** The periods that statistics cover, and the buckets of time into which each is divided. */
import { InputError } from '../../../errors.ts';

export const PERIODS = ['1h', '6h', '24h', '7d', '30d'] as const;
export const QUEUE_PERIODS = ['15m', ...PERIODS] as const;

/** The time span of task statistics, which ends now. */
export type Period = (typeof PERIODS)[number];
/** The time span of queue statistics, which ends now. */
export type QueuePeriod = (typeof QUEUE_PERIODS)[number];

/** A period consists of `steps` complete buckets and the current one. Buckets are numbered from the Unix epoch. */
export interface Resolution {
  readonly stepMs: number;
  readonly steps: number;
}

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

export const TASK_RESOLUTIONS: Readonly<Record<Period, Resolution>> = {
  '1h': { stepMs: 5 * MINUTE_MS, steps: 12 },
  '6h': { stepMs: 30 * MINUTE_MS, steps: 12 },
  '24h': { stepMs: HOUR_MS, steps: 24 },
  '7d': { stepMs: 12 * HOUR_MS, steps: 14 },
  '30d': { stepMs: 24 * HOUR_MS, steps: 30 },
};

export const QUEUE_RESOLUTIONS: Readonly<Record<QueuePeriod, Resolution>> = {
  '15m': { stepMs: 10_000, steps: 90 },
  '1h': { stepMs: MINUTE_MS, steps: 60 },
  '6h': { stepMs: 5 * MINUTE_MS, steps: 72 },
  '24h': { stepMs: 30 * MINUTE_MS, steps: 48 },
  '7d': { stepMs: 3 * HOUR_MS, steps: 56 },
  '30d': { stepMs: 12 * HOUR_MS, steps: 60 },
};

/** @throws InputError if the period is unknown */
export function resolutionOf<Name extends string>(all: Readonly<Record<Name, Resolution>>, period: Name): Resolution {
  if (Object.hasOwn(all, period)) return all[period];
  const message = `must be one of ${Object.keys(all).join(', ')}`;
  throw new InputError(`the period ${JSON.stringify(period)} ${message}`, [{ path: 'period', message }]);
}
