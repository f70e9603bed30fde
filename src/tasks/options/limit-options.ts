/**
 * The option `limits` of a task, and what a queue's setting has of it: how many of its tasks run at once, and how often one
 * starts, counted over all workers; with `by`, for each key that is read from the arguments. `rateLimit` is another thing:
 * Celery's, which each worker counts for itself.
 */
import { ConfigError } from '../../errors.ts';
import type { Allowance } from '../../limits/limit-config.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { nearestName } from '../../util/values/nearest.ts';
import { isKeyNames, type KeyNames } from '../arguments/argument-key.ts';
import { readRate, wrongRate } from '../context/rate.ts';

export interface LimitOptions {
  /** Starts, evenly spread: `'10/s'`, `'100/m'`, `'1000/h'`, or a number a second. @defaultValue any */
  readonly rate?: string | number;
  /** Runs at once. @defaultValue any */
  readonly concurrency?: number;
  /** The argument whose values are limited each for itself: a name, a path such as `order.customer_id`, or several. @defaultValue all together */
  readonly by?: KeyNames;
  /** Tasks with limits of one name share them. @defaultValue the task's name */
  readonly name?: string;
  /** A task keeps its key's place while it waits for a retry, so later tasks of that key do not overtake it. Needs `concurrency`. @defaultValue false */
  readonly keepOrder?: boolean;
  /** What becomes of a message whose arguments have no such key: it runs without the limit, or fails. @defaultValue 'run' */
  readonly onBadKey?: 'run' | 'fail';
}

/** What the setting `celeriac_queue_limits` says of a queue. */
export interface QueueLimitOptions extends Omit<LimitOptions, 'name'> {
  /** The argument whose values take turns. @defaultValue first come, first served */
  readonly fairBy?: KeyNames;
}

const OPTIONS = ['rate', 'concurrency', 'by', 'name', 'keepOrder', 'onBadKey'];
/** Workers look at lines every 10 ms at most, and several may start at each look. Seconds. */
const LEAST_TOLERANCE = 0.02;

/** @param where - what they stand in, for errors: `task "tasks.export": limits`. @throws ConfigError */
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
    if (fairBy !== undefined && !isKeyNames(fairBy)) throw notNames(`${where}.fairBy`);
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
  for (const option of Object.keys(limits)) {
    if (known.includes(option)) continue;
    const nearest = nearestName(option, known);
    const hint = nearest === null ? `known are ${known.join(', ')}` : `did you mean "${nearest}"?`;
    throw new ConfigError(`${where}: unknown option "${option}" (${hint})`);
  }
}

function checkValues(where: string, limits: Readonly<Record<string, unknown>>): void {
  const { rate, concurrency, by, fairBy, name, keepOrder, onBadKey } = limits;
  allowanceOf(where, { rate, concurrency });
  if (by !== undefined && !isKeyNames(by)) throw notNames(`${where}.by`);
  if (name !== undefined && (typeof name !== 'string' || name === ''))
    throw new ConfigError(`${where}.name must be a name`);
  if (keepOrder !== undefined && typeof keepOrder !== 'boolean')
    throw new ConfigError(`${where}.keepOrder must be true or false`);
  if (keepOrder === true && concurrency === undefined)
    throw new ConfigError(`${where}.keepOrder keeps a place among the tasks that run at once: add concurrency: 1`);
  if (onBadKey !== undefined && onBadKey !== 'run' && onBadKey !== 'fail')
    throw new ConfigError(`${where}.onBadKey must be 'run' or 'fail'`);
  if (onBadKey !== undefined && by === undefined && fairBy === undefined)
    throw new ConfigError(`${where}.onBadKey says what becomes of a bad key, and without "by" there is no key`);
}

function notNames(where: string): ConfigError {
  return new ConfigError(
    `${where} must be the name of an argument, a path such as 'order.customer_id', or a list of them`,
  );
}

/** @throws ConfigError when one of them is no limit, 0 among them. */
export function allowanceOf(
  where: string,
  { rate, concurrency }: { rate?: unknown; concurrency?: unknown },
): Allowance {
  if (concurrency !== undefined && !(Number.isSafeInteger(concurrency) && Number(concurrency) > 0))
    throw new ConfigError(
      `${where}.concurrency must be a whole number from 1, not ${shown(concurrency)}${ofZero(concurrency)}`,
    );
  return {
    ...(concurrency === undefined ? {} : { concurrency: Number(concurrency) }),
    ...(rate === undefined ? {} : paceOf(where, rate)),
  };
}

/** As a limit's name stands before a key: a colon ends it. */
export function limitName(name: string): string {
  return /[%:]/u.test(name) ? name.replace(/[%:]/gu, encodeURIComponent) : name;
}

function paceOf(where: string, rate: unknown): Allowance {
  const read = readRate(rate);
  const interval = read === undefined ? 0 : read.seconds / read.count;
  if (read === undefined || !Number.isFinite(interval) || interval <= 0)
    throw new ConfigError(`${where}.rate ${wrongRate(rate)}${ofZero(read?.count)}`);
  return { rate: read.text, interval, tolerance: Math.max(interval / 5, LEAST_TOLERANCE) };
}

function ofZero(value: unknown): string {
  return value === 0 ? '; to stop tasks, stop consuming their queue' : '';
}

function shown(value: unknown): string {
  return typeof value === 'string'
    ? JSON.stringify(value.slice(0, 80))
    : typeof value === 'number'
      ? String(value)
      : `a ${typeof value}`;
}
