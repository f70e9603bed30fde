/**
 * Requeues the messages of dead celeriac workers from `unacked` and their inboxes (private BLMOVE destinations). Any
 * live worker does this as soon as another's lease (liveness deadline) has expired. It does not use kombu's mutex,
 * which stays locked for 300 s if its owner is killed.
 *
 * Every step checks ownership and is idempotent, so two workers can recover the same dead worker concurrently, and
 * either may die halfway. The dead worker stays registered until all its messages are requeued.
 */
import type { Logger } from '../../log.ts';
import { printable } from '../../log/celery-log-lines.ts';
import { changeCrashes } from '../../protocol/crashes.ts';
import { markRedelivered, unwrapEntry } from '../../protocol/redelivery.ts';
import { validateEnvelope } from '../../protocol/validate-envelope.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { blame, type Blame, type RunState } from './crash-suspects.ts';
import { toFirstList, type EntryReader, type Rewrite } from '../holding/entries.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { repeatable } from '../base/once.ts';
import { REQUEUE_INBOXES, REQUEUE_ASIDE, REQUEUE, DEAD_LETTER } from '../holding/scripts.ts';
import { DEAD_MEMBERS, LEAVE } from './scripts.ts';

export interface RecoveryOptions {
  readonly redis: RedisPort;
  readonly keys: BrokerKeys;
  readonly entries: EntryReader;
  readonly logger: Logger;
  readonly instance: string;
  readonly quarantineMaxLength: number;
  /** If true, records the crash in each requeued message, for `celeriac_max_crashes`. @defaultValue false */
  readonly recordsCrashes?: boolean;
  /**
   * Returns false shortly after a Redis outage, when even live workers have expired leases and must not be declared
   * dead (see outage-clock.ts).
   * @defaultValue always true
   */
  readonly canTrustLeases?: () => boolean;
  /**
   * Requeues a queue's messages that wait in Redis for their ETA, unless a live celeriac worker consumes that queue.
   */
  readonly requeueParked: (queue: string) => Promise<number>;
}

/** The fields of the `member:<instance>` hash, as the JOIN script writes them. All values are strings. */
export interface MemberRecord extends RunState {
  readonly node: string;
  readonly pid: string;
  /**
   * JSON array of the full keys of the lists that the worker consumes. For each, it may have an inbox (a private BLMOVE
   * destination) to empty.
   */
  readonly lists: string;
  /** JSON array of the queues that the worker consumes. */
  readonly queues: string;
  /** JSON array of the worker's temporary bindings, each as [full key of the binding set, set member]. */
  readonly bindings: string;
}

const CHUNK = 200;

export class Recovery {
  readonly #options: RecoveryOptions;

  constructor(options: RecoveryOptions) {
    this.#options = options;
  }

  /**
   * Requeues the messages of all dead workers. Returns the number requeued.
   *
   * @param isCauseKnown - pass false after a Redis outage, so that no task is blamed for a crash. A worker that shut
   * down normally during the outage could not record that, and looks as if it crashed.
   */
  async run(isCauseKnown = true): Promise<number> {
    const { redis, keys, instance, canTrustLeases = () => true } = this.#options;
    const dead = await DEAD_MEMBERS.run(redis, keys);
    // Check after the call, because an outage may have delayed the reply.
    if (!canTrustLeases()) return 0;
    let messages = 0;
    // Skip this process itself. It is listed as dead if it was suspended for too long, and its next lease renewal
    // handles that.
    for (const member of dead) if (member !== instance) messages += await this.recover(member, { isCauseKnown });
    return messages;
  }

  /**
   * Requeues the messages of one worker process, unless it is alive.
   * @param options - `lists` names queue lists that the worker popped from, but that its registration does not mention
   */
  async recover(
    member: string,
    { lists = [], isCauseKnown = true }: { readonly lists?: readonly string[]; readonly isCauseKnown?: boolean } = {},
  ): Promise<number> {
    const { redis, keys, logger, recordsCrashes = false } = this.#options;
    const record = toRecord((await redis.command('HGETALL', keys.member(member))) as string[]);
    const allLists = [...new Set([...parseList(record.lists), ...lists])];
    const inboxes = allLists.map((list) => [keys.inbox(member, list), list] as const);
    const held = Number(await redis.command('ZCARD', keys.held(member)));
    let returned = await this.#requeueHeld(member, recordsCrashes && isCauseKnown ? blame(record, member, held) : null);
    if (returned === 'alive') return 0;
    if (inboxes.length > 0) returned += await REQUEUE_INBOXES.run(redis, inboxes);
    returned += await REQUEUE_ASIDE.run(redis, keys, member);
    const queues = parseList(record.queues);
    // The dead worker may have been the queue's last celeriac worker. Python workers do not fetch the ETA messages that
    // celeriac stores in Redis, so return them to the queue.
    for (const queue of queues) returned += await this.#options.requeueParked(queue);
    // Deregister the dead worker last. If this process dies earlier, another worker still finds it and finishes the
    // recovery.
    const dead = { bindings: parsePairs(record.bindings) };
    if (await LEAVE.run(redis, keys, { instance: member, queues, lists: allLists, dead })) {
      logger.warn(
        `Recovered ${returned} message(s) of ${record.node || member} (pid ${record.pid || 'unknown'}), whose lease ran out`,
      );
    }
    return returned;
  }

  async #requeueHeld(member: string, blamed: Blame | null): Promise<number | 'alive'> {
    const { redis, keys, entries } = this.#options;
    const heldKey = keys.held(member);
    const rewrite: Rewrite = (raw, field) => {
      // The worker may have died before it validated the message.
      const valid = validateEnvelope(Buffer.from(raw, 'latin1'));
      const marked = markRedelivered(Buffer.from(valid.raw).toString('latin1'));
      return blamed === null ? marked : changeCrashes(marked, blamed.changeOf(field));
    };
    let returned = 0;
    for (;;) {
      // Push to the front, newest first, so that the oldest message is consumed next. If the worker died while running
      // a suspected task in isolation, push that message last, so that a restarted worker takes it first and runs it
      // alone.
      const latest = (await redis.command('ZREVRANGE', heldKey, 0, CHUNK)) as string[];
      const isIsolated = (field: string): number => Number(field === blamed?.isolatedField);
      const fields = latest.toSorted((a, b) => isIsolated(a) - isIsolated(b)).slice(0, CHUNK);
      if (fields.length === 0) return returned;
      const { restorable, missing, unrestorable } = await entries.read(fields, rewrite);
      const unroutable = restorable.filter((entry) => entry.lists.length === 0).map((entry) => entry.field);
      const { count, isAlive } = await REQUEUE.run(redis, repeatable(keys), keys, {
        owner: heldKey,
        to: 'front',
        deadInstance: member,
        messages: toFirstList(restorable),
      });
      if (isAlive) return 'alive';
      returned += count;
      for (const { field, entry, reason } of unrestorable) await this.#deadLetter(member, field, entry, reason);
      const leftover = [...missing, ...unroutable];
      if (leftover.length > 0) await redis.command('ZREM', heldKey, ...leftover);
    }
  }

  async #deadLetter(member: string, field: string, entry: Buffer, reason: string): Promise<void> {
    const { redis, keys, quarantineMaxLength, logger } = this.#options;
    logger.error(`Entry ${field} of a dead worker cannot be restored and becomes a dead letter: ${printable(reason)}`);
    const { queue } = unwrapEntry(entry.toString('latin1'), true);
    await DEAD_LETTER.run(redis, repeatable(keys), keys, member, quarantineMaxLength, { field, queue, reason });
  }
}

function toRecord(pairs: string[] | Record<string, string>): Partial<MemberRecord> {
  if (!Array.isArray(pairs)) return pairs;
  return Object.fromEntries(pairs.flatMap((name, i) => (i % 2 === 0 ? [[name, pairs[i + 1]]] : [])));
}

function parsePairs(json: string | undefined): [string, string][] {
  return parseArray(json).filter(
    (pair): pair is [string, string] => Array.isArray(pair) && pair.every((item) => typeof item === 'string'),
  );
}

function parseList(json: string | undefined): string[] {
  return parseArray(json).filter((item) => typeof item === 'string');
}

function parseArray(json: string | undefined): unknown[] {
  try {
    const list: unknown = JSON.parse(json ?? '[]');
    return Array.isArray(list) ? list : [];
  } catch {
    // A corrupt `member` hash must not stop the recovery of the messages in `unacked`. `celeriac recover` can still
    // find those in the worker's private lists (places/abandoned.ts).
    return [];
  }
}
