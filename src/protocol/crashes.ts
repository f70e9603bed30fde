/**
 * Records in a message how often a process died after receiving it and before finishing it, so that a task that crashes
 * workers can be identified. The counts are stored in `properties.delivery_info`, because a redelivery preserves that
 * field and a retry does not copy it. Celery and kombu ignore them.
 *
 *   "celeriac_crashes": {"among": 1, "suspects": 40, "alone": ["0190..."]}
 */
import { isPlainObject } from '../util/values/objects.ts';
import type { Envelope } from './envelope.ts';
import { apply, objectIn, setMember } from './serializers/json-edit.ts';
import { lastMember, scanMembers } from './serializers/json-scan.ts';
import { markRedelivered } from './redelivery.ts';
import { tryOr } from '../util/values/try-or.ts';

export interface Crashes {
  /**
   * Number of crashes in which the process had other unfinished messages besides this one, so that any of them may have
   * been the cause.
   */
  readonly among: number;
  /** Number of messages that could have caused the most recent crash. */
  readonly suspects: number;
  /**
   * The processes that died while running only this task. Each is the unique id of a worker process or the pid of a
   * pool process.
   */
  readonly alone: readonly string[];
  /** Set if the latest of those processes died while it decoded the message. */
  readonly decoding?: true;
}

/** Computes a message's new crash counts from its current ones. Null means that the message has none. */
export type ChangeCrashes = (before: Crashes | null) => Crashes | null;

const FIELD = 'celeriac_crashes';
const COSTLY_BYTES = 65_536;

/** Returns true if decoding the body may take enough memory to crash a worker. */
export function isCostlyToDecode({ body, headers }: Envelope): boolean {
  return body.length >= COSTLY_BYTES || Boolean(headers['compression']);
}

/**
 * Returns the crash counts in `properties.delivery_info.celeriac_crashes`, or null if they are missing or malformed.
 */
export function readCrashes(properties: Readonly<Record<string, unknown>>): Crashes | null {
  const info = properties['delivery_info'] as Readonly<Record<string, unknown>> | null | undefined;
  const recorded = info?.[FIELD];
  return recorded === undefined ? null : crashesOf(recorded);
}

/**
 * Updates the crash counts (`delivery_info.celeriac_crashes`) in a serialized message and leaves all other characters
 * unchanged.
 * @param raw the message's JSON (or its bytes read as latin1). It must have `delivery_info`, which `markRedelivered`
 * ensures.
 */
export function changeCrashes(raw: string, change: ChangeCrashes): string {
  const properties = objectIn(raw, 0, 'properties');
  const info = properties === undefined ? undefined : objectIn(raw, properties, 'delivery_info');
  if (info === undefined) return raw;
  const object = scanMembers(raw, info);
  const recorded = lastMember(raw, object.members, FIELD);
  const after = change(recorded === undefined ? null : parse(raw.slice(recorded.valueStart, recorded.valueEnd)));
  return apply(raw, setMember(raw, object, FIELD, after === null ? undefined : JSON.stringify(after)));
}

/** Removes the crash counts from a dead letter, which may be malformed. */
export function withoutCrashes(message: Buffer): Buffer {
  if (!message.includes(FIELD)) return message;
  const cleared = (): string => changeCrashes(message.toString('latin1'), () => null);
  return tryOr(() => Buffer.from(cleared(), 'latin1'), message);
}

/**
 * Returns a message's crash counts with one more crash added. `process` identifies the process that died, and
 * `suspects` is the number of its messages that could have caused the crash, including this one.
 */
export function addCrash(before: Crashes | null, process: string, suspects: number): Crashes {
  const { among, alone } = before ?? { among: 0, alone: [] };
  if (suspects === 1) return { among, suspects, alone: [...alone, process] };
  return { ...before, among: among + 1, suspects, alone };
}

/**
 * Marks a message as redelivered, like `markRedelivered`, and optionally updates its crash record.
 * @param crashes - the new crash record. Default: the existing record.
 */
export function markReturned(raw: string, crashes?: Crashes): string {
  const marked = markRedelivered(raw);
  return crashes === undefined ? marked : changeCrashes(marked, () => crashes);
}

function parse(json: string): Crashes | null {
  // The message comes from Redis and may have been written by Python, whose JSON allows values such as NaN that
  // `JSON.parse` rejects. Treat that as having no crash counts.
  return tryOr(() => crashesOf(JSON.parse(json)), null);
}

function crashesOf(recorded: unknown): Crashes | null {
  if (!isPlainObject(recorded)) return null;
  const { among, suspects, alone, decoding } = recorded;
  const isValid =
    isCount(among, 0) &&
    isCount(suspects, 1) &&
    Array.isArray(alone) &&
    alone.every((process) => typeof process === 'string');
  return isValid ? { among, suspects, alone, ...(decoding === true && { decoding }) } : null;
}

function isCount(value: unknown, min: number): value is number {
  return Number.isSafeInteger(value) && (value as number) >= min;
}
