/**
 * What limits allow. It is stored in Redis, so a change applies to all workers at once and to messages that already wait. A
 * starting worker writes what its code says, unless the code said the same before: a change at run time lasts until the code changes.
 */
import type { BrokerKeys } from '../broker/base/keys.ts';
import type { RedisPort } from '../redis/base/port.ts';
import { isPlainObject } from '../util/values/objects.ts';
import { DECLARE_LIMITS, LOOK_AT_LIMITS, OPEN_AGAIN } from './scripts.ts';

/** Seconds. */
export interface Allowance {
  /** The most tasks that run at once. */
  readonly concurrency?: number;
  /** As it was given, for people. */
  readonly rate?: string;
  /** From one start to the next. */
  readonly interval?: number;
  /** How much earlier than at the highest pace a task may start, so that a worker's late look costs no rate. */
  readonly tolerance?: number;
}

/** Writes the limits that Redis has lost, and leaves the others as they are. */
export async function restoreLimits(
  redis: RedisPort,
  keys: BrokerKeys,
  limits: ReadonlyMap<string, Allowance>,
): Promise<void> {
  await redis.pipeline([...limits].map(([name, allowance]) => ['HSETNX', keys.limits, name, textOf(allowance)]));
}

function textOf(allowance: Allowance): string {
  return JSON.stringify({ ...allowance, given: JSON.stringify(allowance) });
}

/** @returns the names of the limits that were different before. */
export async function declareLimits(
  redis: RedisPort,
  keys: BrokerKeys,
  limits: ReadonlyMap<string, Allowance>,
): Promise<string[]> {
  if (limits.size === 0) return [];
  const declared = [...limits].map(([name, each]) => ({ name, given: JSON.stringify(each), stored: textOf(each) }));
  return DECLARE_LIMITS.run(redis, keys, declared);
}

/** The names of all limits that any worker ever had. */
export async function limitNames(redis: RedisPort, keys: BrokerKeys): Promise<string[]> {
  return (await redis.command('HKEYS', keys.limits)) as string[];
}

/**
 * Opens the lines of limits that have changed, and tells all workers.
 *
 * @param ended - limits that the code no longer has.
 */
export async function reopenLines(
  redis: RedisPort,
  keys: BrokerKeys,
  queues: readonly string[],
  changed: readonly string[],
  ended: readonly string[] = [],
): Promise<void> {
  const names = new Set([...changed, ...ended]);
  if (names.size === 0) return;
  for (const queue of queues) {
    let cursor = '0';
    do {
      const reply = await redis.command('ZSCAN', keys.lines(queue), cursor, 'COUNT', 500);
      const [next, found] = reply as [string, string[]];
      const own = found.filter((k, i) => i % 2 === 0 && names.has(nameOf(k)));
      if (own.length > 0) await OPEN_AGAIN.run(redis, keys, queue, ended, own);
      cursor = next;
    } while (cursor !== '0');
  }
  await redis.command('PUBLISH', keys.opened, '');
}

function nameOf(k: string): string {
  const colon = k.indexOf(':');
  return colon === -1 ? k : k.slice(0, colon);
}

/** What a limit allows now; undefined: nobody knows one of that name. */
export async function readAllowance(redis: RedisPort, keys: BrokerKeys, name: string): Promise<Allowance | undefined> {
  const text = (await redis.command('HGET', keys.limits, name)) as string | null;
  return text === null ? undefined : parse(text);
}

/** A damaged allowance allows everything, as it does in the scripts. */
function parse(text: string): Allowance & { readonly given?: string } {
  try {
    const allowance: unknown = JSON.parse(text);
    return isPlainObject(allowance) ? allowance : {};
  } catch {
    return {};
  }
}

/**
 * Changes what a limit allows, for all workers and for what waits. Undefined takes that part of it away; null gives back
 * what the code says. False: nobody knows a limit of that name.
 */
export async function changeAllowance(
  redis: RedisPort,
  keys: BrokerKeys,
  queues: readonly string[],
  name: string,
  change: { readonly [Part in keyof Allowance]: Allowance[Part] | undefined } | null,
): Promise<boolean> {
  const before = (await readAllowance(redis, keys, name)) as (Allowance & { readonly given?: string }) | undefined;
  if (before === undefined) return false;
  const { given = '{}' } = before;
  const after = change === null ? (JSON.parse(given) as Allowance) : { ...before, ...change };
  await redis.command('HSET', keys.limits, name, JSON.stringify({ ...after, given }));
  await reopenLines(redis, keys, queues, [name]);
  return true;
}

export interface LimitFigures {
  readonly concurrency: number | null;
  readonly rate: string | null;
  /** How many run now, over all workers, by key; `*` where a limit has none. */
  readonly running: Readonly<Record<string, number>>;
  /** How many wait in this worker's queues. */
  readonly waiting: Readonly<Record<string, number>>;
}

/** Keys that are looked at for one answer. */
const MOST_KEYS = 200;

export async function lookAtLimits(
  redis: RedisPort,
  keys: BrokerKeys,
  instance: string,
  queues: readonly string[],
  /** Whether this worker's code no longer has a limit. Such a limit is shown only while tasks count for it. */
  isEnded: (name: string) => boolean,
): Promise<Record<string, LimitFigures>> {
  const [limits, counted] = await Promise.all([
    redis.command('HGETALL', keys.limits) as Promise<string[]>,
    LOOK_AT_LIMITS.run(redis, keys, instance, queues, MOST_KEYS),
  ]);
  const figures = new Map<string, { running: [string, number][]; waiting: [string, number][] }>();
  const of = (name: string): { running: [string, number][]; waiting: [string, number][] } => {
    const own = figures.get(name) ?? { running: [], waiting: [] };
    figures.set(name, own);
    return own;
  };
  const allowances = new Map<string, Allowance>();
  for (let i = 0; i < limits.length; i += 2) {
    const name = limits[i] as string;
    allowances.set(name, parse(limits[i + 1] as string));
    if (!isEnded(name)) of(name);
  }
  for (const { k, running, waiting } of counted) {
    const name = nameOf(k);
    const own = of(name);
    const key = name === k ? '*' : k.slice(name.length + 1);
    if (running > 0) own.running.push([key, running]);
    if (waiting > 0) own.waiting.push([key, waiting]);
  }
  return Object.fromEntries(
    [...figures].map(([name, { running, waiting }]) => {
      const { concurrency = null, rate = null } = allowances.get(name) ?? {};
      const figure = { concurrency, rate, running: Object.fromEntries(running), waiting: Object.fromEntries(waiting) };
      return [decodeURIComponent(name), figure];
    }),
  );
}
