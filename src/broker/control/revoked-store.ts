/**
 * Stores revoked task ids, stamps and terminates in Redis, for workers that start later or were disconnected meanwhile.
 * Celery keeps them only in each worker's memory (celery/worker/state.py, 5.6.3), and loses them when the last worker
 * stops.
 */
import type { Logger } from '../../log.ts';
import type { Envelope } from '../../protocol/envelope.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { jsonOrNull, jsonText } from '../../util/values/json-text.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';
import { sentAtMs } from '../base/delivery-tag.ts';
import type { BrokerKeys } from '../base/keys.ts';
import type { Found } from '../places/place.ts';
import { LOAD_TERMINATES, STORE_REVOKED, STORE_TERMINATES } from './scripts.ts';

export interface RevokedStoreOptions {
  readonly redis: RedisPort;
  readonly keys: BrokerKeys;
  /** How long a revoked id or stamp is stored. */
  readonly expiresSeconds: number;
  readonly maxSize: number;
}

export interface RevokedSettings {
  readonly celeriacRevokedStore: boolean;
  readonly workerRevokesMax: number;
  readonly workerRevokeExpires: number;
}

/** Creates the store, or returns undefined if `celeriac_revoked_store` is disabled. */
export function revokedStore(settings: RevokedSettings, redis: RedisPort, keys: BrokerKeys): RevokedStore | undefined {
  const { celeriacRevokedStore, workerRevokesMax: maxSize, workerRevokeExpires: expiresSeconds } = settings;
  return celeriacRevokedStore ? new RevokedStore({ redis, keys, maxSize, expiresSeconds }) : undefined;
}

/** Task ids or JSON-encoded stamps, each with the seconds since it was revoked. */
export type Ages = Iterable<readonly [member: string, ageSeconds: number]>;

type Stamps = readonly (readonly [name: string, values: unknown])[];

/** A terminate of one task id or one stamp, with the address of its command. */
export interface Terminate {
  readonly target: string | readonly [name: string, value: unknown];
  readonly signal: unknown;
  readonly exchange: string;
  readonly destination: readonly unknown[] | string | null;
  readonly pattern: string | null;
  readonly matcher: string | null;
}

/** Maximum number of set members per script call, so that a call does not block Redis for long. */
const CHUNK = 1000;

export class RevokedStore {
  readonly #options: RevokedStoreOptions;

  constructor(options: RevokedStoreOptions) {
    this.#options = options;
  }

  /** Returns how many revokes that were still in force had to make room. */
  storeIds(ids: Ages): Promise<number> {
    return this.#store(this.#options.keys.revoked, ids);
  }

  /** Returns the same as `storeIds`. */
  storeStamps(name: string, values: readonly unknown[]): Promise<number> {
    const members = values.map((value) => [jsonText([name, value]), 0] as const);
    return this.#store(this.#options.keys.revokedStamps, members);
  }

  async storeTerminates(terminates: readonly Terminate[]): Promise<void> {
    const { redis, keys, expiresSeconds, maxSize } = this.#options;
    const members = terminates.map((terminate) => jsonText(terminate));
    for (let at = 0; at < members.length; at += CHUNK)
      await STORE_TERMINATES.run(redis, keys, expiresSeconds, maxSize, members.slice(at, at + CHUNK));
  }

  /** Returns the terminates since `sinceMs`, oldest first. Times are on the local clock, which may differ from Redis'. */
  async terminatesSince(sinceMs: number): Promise<(Terminate & { readonly atMs: number })[]> {
    const { redis, keys, expiresSeconds } = this.#options;
    // The command may wait long for its connection, so the age of `sinceMs` is known only afterwards.
    const rows = await LOAD_TERMINATES.run(redis, keys, expiresSeconds);
    const nowMs = Date.now();
    return rows.flatMap(({ member, ageSeconds }) => {
      const atMs = nowMs - ageSeconds * 1000;
      const fields = atMs >= sinceMs ? jsonOrNull(member) : null;
      return isObjectNotArray(fields) ? [{ ...(fields as unknown as Terminate), atMs }] : [];
    });
  }

  /** Whether a task is revoked, by its id or by a stamp. A stamp has a name, and a value or a list of values. */
  async has(id: string, stamps: Stamps): Promise<boolean> {
    const { redis, keys } = this.#options;
    const members = stampMembersOf(stamps);
    const expiries = await redis.pipeline([
      ['ZSCORE', keys.revoked, id],
      ...members.map((member) => ['ZSCORE', keys.revokedStamps, member] as const),
    ]);
    return expiries.some((end) => Number(end) * 1000 > Date.now());
  }

  /** Whether a message is revoked: as for `has`, or by an expired revoke that was made while the message existed. */
  async hasMessage({ taskId, envelope, queue }: Pick<Found, 'taskId' | 'envelope' | 'queue'>): Promise<boolean> {
    const { redis, keys, expiresSeconds } = this.#options;
    const [isInForce, [tagged, checked, ...positions]] = await Promise.all([
      this.has(taskId ?? '', stampsOf(envelope)),
      redis.pipeline([
        ['ZSCORE', keys.revokedMessages, tagOf(envelope)],
        ['ZSCORE', keys.revokeChecks, queue],
        ...logMembersOf(taskId, envelope).map((member) => ['ZSCORE', keys.revokeLog, member] as const),
      ]),
    ]);
    const isUnchecked = positions.some((at) => isUncheckedFor(envelope, Number(at), Number(checked), expiresSeconds));
    return isInForce || Number(tagged) > 0 || isUnchecked;
  }

  async #store(key: string, ages: Ages): Promise<number> {
    const { redis, keys } = this.#options;
    const all = [...ages];
    let evicted = 0;
    for (let at = 0; at < all.length; at += CHUNK)
      evicted += await STORE_REVOKED.run(redis, keys, key, this.#options, all.slice(at, at + CHUNK));
    return evicted;
  }
}

/** Warns that revokes are forgotten early. At the limit each revoke evicts another, so it warns once a minute at most. */
export class EvictionWarning {
  #quietUntil = 0;

  note(evicted: number, logger: Logger): void {
    if (evicted <= 0 || performance.now() < this.#quietUntil) return;
    this.#quietUntil = performance.now() + 60_000;
    logger.warn(
      `More tasks are revoked than worker_revokes_max allows, so revokes were forgotten (${evicted} just now), and their tasks may run. Raise it for clients and workers and revoke them again, or revoke many tasks by one stamp`,
    );
  }
}

/** Returns a message's delivery tag, or '' if it has none. */
export function tagOf({ properties }: Envelope): string {
  return textOrNull(properties['delivery_tag']) ?? '';
}

/** Returns the members of `revoke-log` that would revoke this message: its task id and each value of its stamps. */
export function logMembersOf(id: string | null, envelope: Envelope): string[] {
  return [...(id === null ? [] : [id]), ...stampMembersOf(stampsOf(envelope))];
}

/** Returns the task id or the stamp's name in a member of `revoke-log`. */
export function searchNameOf(member: string): string {
  return (member.startsWith('["') ? parseStamp(member)?.[0] : undefined) ?? member;
}

/**
 * Whether the revoke at `position` in the log applies to a message of a queue that is checked up to `checked`. It does
 * not if the delivery tag shows that the message was sent after the revoke had expired.
 */
export function isUncheckedFor(envelope: Envelope, position: number, checked: number, expiresSeconds: number): boolean {
  return position > checked && (sentAtMs(tagOf(envelope)) ?? 0) <= position / 1000 + expiresSeconds * 1000;
}

function stampsOf({ headers: { stamps } }: Envelope): Stamps {
  return isObjectNotArray(stamps) ? Object.entries(stamps) : [];
}

function stampMembersOf(stamps: Stamps): string[] {
  return stamps.flatMap(([name, values]) => [values].flat().map((value) => jsonText([name, value])));
}

/** Returns the name and value in a member of `revoked-stamps`. */
export function parseStamp(member: string): [string, unknown] | null {
  const stamp = jsonOrNull(member);
  return Array.isArray(stamp) && typeof stamp[0] === 'string' ? [stamp[0], stamp[1]] : null;
}
