/**
 * The `limits` option of a task or queue, which limits concurrency and start rate across all workers. With `by`, each
 * key read from the arguments has its own limit. This differs from Celery's `rateLimit`, which each worker enforces
 * separately.
 */
import { ConfigError } from '../../../errors.ts';
import type { LimitConfig } from './limit-config.ts';
import { isObjectNotArray } from '../../../util/values/objects.ts';
import { hasKeyNames, isKeyNames, type KeyNames } from '../../../tasks/arguments/argument-key.ts';
import { readRate, invalidRateMessage } from '../../../tasks/context/rate.ts';
import type { LimitOptions } from '../../../tasks/options/feature-types.ts';
import { checkOptionNames } from '../../../tasks/options/row.ts';

/** The options of one queue in the `celeriac_queue_limits` setting. */
export interface QueueLimitOptions extends Omit<LimitOptions, 'name'> {
  /**
   * Schedules tasks round-robin across the values of this argument or header, unless a Python worker consumes the
   * queue.
   * @defaultValue first come, first served
   */
  readonly fairBy?: KeyNames;
}

const OPTIONS = ['rate', 'strictRate', 'concurrency', 'by', 'name', 'keepOrder', 'onBadKey'];
/**
 * Minimum timing tolerance of a rate limit, in seconds. Workers check for rate-limited tasks at most every 10 ms, so at
 * a high rate one check must be able to start several tasks.
 */
const MIN_TOLERANCE_S = 0.02;

/** @param where - the prefix for error messages, such as `task "tasks.export": limits`. @throws ConfigError */
export function checkLimits(where: string, limits: unknown): asserts limits is LimitOptions {
  checkOptions(where, limits, OPTIONS);
  if (limits['rate'] === undefined && limits['concurrency'] === undefined)
    throw new ConfigError(`${where} limit nothing: give a rate, a concurrency, or both`);
  checkValues(where, limits);
}

/** @throws ConfigError */
export function readQueueLimits(setting: Readonly<Record<string, unknown>>): ReadonlyMap<string, QueueLimitOptions> {
  const limits = new Map<string, QueueLimitOptions>();
  for (const [queue, options] of Object.entries(setting)) {
    const where = `celeriac_queue_limits, "${queue}"`;
    checkOptions(where, options, [...OPTIONS.filter((option) => option !== 'name'), 'fairBy']);
    const { rate, concurrency, by, fairBy } = options;
    checkBy(`${where}.fairBy`, fairBy);
    if (rate === undefined && concurrency === undefined && (fairBy === undefined || by !== undefined))
      throw new ConfigError(`${where} limits nothing: give a rate, a concurrency, or fairBy`);
    checkValues(where, options);
    limits.set(queue, options);
  }
  return limits;
}

function checkOptions(
  where: string,
  limits: unknown,
  known: readonly string[],
): asserts limits is Record<string, unknown> {
  if (!isObjectNotArray(limits))
    throw new ConfigError(`${where} must be an object such as { concurrency: 5, by: 'tenant_id' }`);
  checkOptionNames(where, limits, known);
}

function checkValues(where: string, limits: Readonly<Record<string, unknown>>): void {
  const { rate, strictRate, concurrency, by, fairBy, name, keepOrder, onBadKey } = limits;
  parseLimitConfig(where, { rate, concurrency });
  checkBy(`${where}.by`, by);
  if (name !== undefined && (typeof name !== 'string' || name === ''))
    throw new ConfigError(`${where}.name must be a name`);
  if (strictRate !== undefined && typeof strictRate !== 'boolean')
    throw new ConfigError(`${where}.strictRate must be true or false`);
  if (strictRate === true && rate === undefined)
    throw new ConfigError(`${where}.strictRate has no effect without "rate"`);
  if (keepOrder !== undefined && typeof keepOrder !== 'boolean')
    throw new ConfigError(`${where}.keepOrder must be true or false`);
  if (keepOrder === true && concurrency === undefined)
    throw new ConfigError(`${where}.keepOrder requires a concurrency limit: add concurrency: 1`);
  if (onBadKey !== undefined && onBadKey !== 'run' && onBadKey !== 'fail')
    throw new ConfigError(`${where}.onBadKey must be 'run' or 'fail'`);
  if (onBadKey !== undefined && !hasKeyNames(by) && !hasKeyNames(fairBy))
    throw new ConfigError(`${where}.onBadKey has no effect without "by"`);
}

/** @throws ConfigError if `by` is set, but not to names of arguments. */
export function checkBy(where: string, by: unknown): void {
  if (by === undefined || isKeyNames(by)) return;
  throw new ConfigError(
    `${where} must be the name of an argument, a path such as 'order.customer_id', or a list of them`,
  );
}

/** Converts `rate` and `concurrency` to a limit config. @throws ConfigError if either is invalid or 0. */
export function parseLimitConfig(
  where: string,
  { rate, strictRate, concurrency }: { rate?: unknown; strictRate?: unknown; concurrency?: unknown },
): LimitConfig {
  if (concurrency !== undefined && !(Number.isSafeInteger(concurrency) && Number(concurrency) > 0))
    throw new ConfigError(
      `${where}.concurrency must be a whole number from 1, not ${describeValue(concurrency)}${zeroHint(concurrency)}`,
    );
  return {
    ...(concurrency === undefined ? {} : { concurrency: Number(concurrency) }),
    ...(rate === undefined ? {} : parseRateConfig(where, rate)),
    ...(strictRate === true ? { strictRate } : {}),
  };
}

function parseRateConfig(where: string, rate: unknown): LimitConfig {
  const read = readRate(rate);
  const interval = read === undefined ? 0 : read.seconds / read.count;
  if (read === undefined || !Number.isFinite(interval) || interval <= 0)
    throw new ConfigError(`${where}.rate ${invalidRateMessage(rate)}${zeroHint(read?.count)}`);
  return { rate: read.text, interval, tolerance: Math.max(interval / 5, MIN_TOLERANCE_S) };
}

function zeroHint(value: unknown): string {
  return value === 0 ? '; to stop tasks, stop consuming their queue' : '';
}

function describeValue(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value.slice(0, 80));
  return typeof value === 'number' ? String(value) : `a ${typeof value}`;
}
