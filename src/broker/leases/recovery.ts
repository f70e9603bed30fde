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
import { requireParsable, validateEnvelope } from '../../protocol/validate-envelope.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { blame, type Blame, type RunState } from './crash-suspects.ts';
import { toFirstList, type EntryReader, type Rewrite } from '../holding/entries.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { hasUnackedOf } from '../base/settings.ts';
import { repeatable } from '../base/once.ts';
import { REQUEUE_INBOXES, REQUEUE_ASIDE, REQUEUE, DEAD_LETTER } from '../holding/scripts.ts';
import { Leases } from './leases.ts';
import { LEAVE } from './scripts.ts';
import * as reply from '../../redis/scripting/reply.ts';
import { jsonOrNull } from '../../util/values/json-text.ts';

export interface RecoveryOptions {
  readonly redis: RedisPort;
  readonly keys: BrokerKeys;
  readonly entries: EntryReader;
  readonly logger: Logger;
  readonly instance: string;
  readonly quarantineMaxLength: number;
  /** See `ChannelOptions`. */
  readonly maxParsableBytes?: number;
  /** If true, records the crash in each requeued message, for `celeriac_max_crashes`. @defaultValue false */
  readonly recordsCrashes?: boolean;
  /**
   * Requeues a queue's messages that wait in Redis for their ETA, unless a live celeriac worker consumes that queue.
   */
  readonly requeueParked: (queue: string) => Promise<number>;
  /** This worker's layout and queues. If given, `run` leaves the workers of an app with another layout to that app. */
  readonly own?: { readonly layout: string; readonly queues: readonly string[] };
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
  /** The layout of its keys (base/settings.ts). Formats before 9 have none. */
  readonly layout: string;
}

const CHUNK = 200;
/** A dead worker with another layout is left alone for this long, because its app may never come back. */
const FOREIGN_SECONDS = 86_400;

export class Recovery {
  readonly #options: RecoveryOptions;

  constructor(options: RecoveryOptions) {
    this.#options = options;
  }

  /** Requeues the messages of all dead workers. Returns the number requeued. */
  async run(): Promise<number> {
    const { redis, keys, instance } = this.#options;
    const { leases } = await Leases.of(redis).read(keys);
    const dead = leases.filter(({ liveness }) => liveness === 'dead');
    // A worker that shut down normally during an outage could not record that, so no task is blamed for its death.
    const isCauseKnown = Leases.of(redis).areTrusted(2);
    let messages = 0;
    // This process appears in `dead` itself if it was suspended for longer than its lease. It is evidently alive and
    // still handling its messages, so skip it. Its next renewal extends the lease, or makes it register again.
    for (const { instance: member, secondsLeft } of dead)
      if (member !== instance && (secondsLeft < -FOREIGN_SECONDS || !(await this.#isForeign(member))))
        messages += await this.recover(member, { isCauseKnown });
    return messages;
  }

  /** Returns true if this worker would not find a dead worker's messages, or may put them into lists that no worker reads. */
  async #isForeign(member: string): Promise<boolean> {
    const { redis, keys, own } = this.#options;
    if (own === undefined) return false;
    const fields = await redis.command('HMGET', keys.member(member), 'layout', 'queues');
    const [layout, queues] = fields as (string | null)[];
    if (layout == null || layout === own.layout) return false;
    // The same app may have changed its priority settings.
    return !hasUnackedOf(layout, keys) || !parseList(queues ?? undefined).some((queue) => own.queues.includes(queue));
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
    const record: Partial<MemberRecord> = Object.fromEntries(
      reply.pairs(await redis.command('HGETALL', keys.member(member))),
    );
    const allLists = [...new Set([...parseList(record.lists), ...lists])];
    const inboxes = allLists.map((list) => [keys.inbox(member, list), list] as const);
    const held = Number(await redis.command('ZCARD', keys.held(member)));
    let returned = await this.#requeueHeld(member, recordsCrashes && isCauseKnown ? blame(record, member, held) : null);
    if (returned === 'alive') return 0;
    if (inboxes.length > 0) returned += await REQUEUE_INBOXES.run(redis, inboxes);
    returned += await REQUEUE_ASIDE.run(redis, keys, member);
    const queues = parseList(record.queues);
    // celeriac keeps messages with a future ETA in Redis outside the queue, where Python workers do not look for them.
    // If the dead worker was a queue's last celeriac worker, move them back into the queue, so that Python workers can
    // run them.
    for (const queue of queues) returned += await this.#options.requeueParked(queue);
    // Remove the dead worker's registration only now that its messages are requeued. The registration is how workers
    // find dead peers, so if this process had died halfway, another worker could have finished the recovery.
    const dead = { bindings: parsePairs(record.bindings) };
    const peers = (await redis.command('ZRANGE', keys.members, 0, -1)) as string[];
    if (await LEAVE.run(redis, keys, { instance: member, queues, lists: allLists, dead, peers })) {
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
      // A worker validates a message only after it has moved it into `unacked`, so the dead worker may have left an
      // invalid one there. Validate it now: this throws for a malformed message, which then becomes a dead letter.
      requireParsable(raw.length, this.#options.maxParsableBytes);
      const valid = validateEnvelope(Buffer.from(raw, 'latin1'));
      const marked = markRedelivered(Buffer.from(valid.raw).toString('latin1'));
      return blamed === null ? marked : changeCrashes(marked, blamed.changeOf(field));
    };
    let returned = 0;
    for (;;) {
      // Each message is pushed to the front of its queue, so go from newest to oldest, and the oldest is consumed
      // first. If the worker died while it ran one task alone to see whether that task causes crashes, push that
      // message last. It is then at the very front, so a restarted worker takes it before any other task, and can run
      // it alone again.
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

function parsePairs(json: string | undefined): [string, string][] {
  return parseArray(json).filter(
    (pair): pair is [string, string] => Array.isArray(pair) && pair.every((item) => typeof item === 'string'),
  );
}

function parseList(json: string | undefined): string[] {
  return parseArray(json).filter((item) => typeof item === 'string');
}

/**
 * An invalid field counts as empty, so that the dead worker's messages in `unacked` are still requeued. Messages in its
 * private lists, which the field may have named, can be recovered with `celeriac recover` (places/abandoned.ts).
 */
function parseArray(json: string | undefined): unknown[] {
  const list = jsonOrNull(json);
  return Array.isArray(list) ? list : [];
}
