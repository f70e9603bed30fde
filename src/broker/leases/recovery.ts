/**
 * Returns the messages of dead celeriac members: their holds, their inboxes and their aside lists. Any living member does it
 * as soon as a lease has run out. It does not use kombu's mutex, which a killed holder keeps for 300 s.
 *
 * Every step is fenced and repeatable, so two members may recover the same one at once, and either may die meanwhile. The dead
 * member stays listed until nothing of it is left.
 */
import type { Logger } from '../../log.ts';
import { changeCrashes } from '../../protocol/crashes.ts';
import { markRedelivered } from '../../protocol/redelivery.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { blame, type Blame, type LifeNotes } from './crash-suspects.ts';
import { toFirstList, type EntryReader, type Rewrite } from '../holding/entries.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { repeatable } from '../base/once.ts';
import { GIVE_BACK, GIVE_BACK_ASIDE, PUT_BACK, DEAD_LETTER } from '../holding/scripts.ts';
import { DEAD_MEMBERS, LEAVE } from './scripts.ts';

export interface RecoveryOptions {
  readonly redis: RedisPort;
  readonly keys: BrokerKeys;
  readonly entries: EntryReader;
  readonly logger: Logger;
  readonly instance: string;
  readonly quarantineMaxLength: number;
  /** Record the death in each returned message, for `celeriac_max_crashes`. @defaultValue false */
  readonly tellsCrashes?: boolean;
  /** Whether an expired lease means that its worker is dead (outage-clock.ts). @defaultValue always */
  readonly isSureOfOthers?: () => boolean;
  /** Puts the parked messages of a queue back into it, unless a living celeriac worker consumes it. */
  readonly handBackParked: (queue: string) => Promise<number>;
}

/** What JOIN writes about a member, as text. */
export interface MemberRecord extends LifeNotes {
  readonly node: string;
  readonly pid: string;
  /** JSON array of the full keys of the lists it waits on: each may have an inbox. */
  readonly lists: string;
  /** JSON array of the queues it consumes. */
  readonly queues: string;
  /** JSON array of the bindings that went with it, each a set's full key and a member. */
  readonly bindings: string;
}

const CHUNK = 200;

export class Recovery {
  readonly #options: RecoveryOptions;

  constructor(options: RecoveryOptions) {
    this.#options = options;
  }

  /**
   * Recovers every dead member. Returns how many messages went back to their queues.
   *
   * @param isCauseKnown - false after an outage, during which a stopping worker could not record that it was stopping
   */
  async run(isCauseKnown = true): Promise<number> {
    const { redis, keys, instance, isSureOfOthers = () => true } = this.#options;
    const dead = await DEAD_MEMBERS.run(redis, keys);
    // The reply may have come only after an outage.
    if (!isSureOfOthers()) return 0;
    let messages = 0;
    // A member that finds itself here was stopped for too long. Its next renewal deals with that.
    for (const member of dead) if (member !== instance) messages += await this.recover(member, { isCauseKnown });
    return messages;
  }

  /** Recovers one member, unless it lives. `lists` are further lists for which it may have inboxes. */
  async recover(
    member: string,
    { lists = [], isCauseKnown = true }: { readonly lists?: readonly string[]; readonly isCauseKnown?: boolean } = {},
  ): Promise<number> {
    const { redis, keys, logger, tellsCrashes = false } = this.#options;
    const record = toRecord((await redis.command('HGETALL', keys.member(member))) as string[]);
    const allLists = [...new Set([...parseList(record.lists), ...lists])];
    const inboxes = allLists.map((list) => [keys.inbox(member, list), list] as const);
    const held = Number(await redis.command('ZCARD', keys.held(member)));
    let returned = await this.#putBackHeld(member, tellsCrashes && isCauseKnown ? blame(record, member, held) : null);
    if (returned === 'alive') return 0;
    if (inboxes.length > 0) returned += await GIVE_BACK.run(redis, inboxes);
    returned += await GIVE_BACK_ASIDE.run(redis, keys, member);
    const queues = parseList(record.queues);
    // It may have been the queue's last celeriac worker, and Python members take only from the queue itself.
    for (const queue of queues) returned += await this.#options.handBackParked(queue);
    // The membership ends last. If this process dies before, the next one still finds the dead member listed.
    const dead = { bindings: parsePairs(record.bindings) };
    if (await LEAVE.run(redis, keys, { instance: member, queues, lists: allLists, dead })) {
      logger.warn(
        `Recovered ${returned} message(s) of ${record.node || member} (pid ${record.pid || 'unknown'}), whose lease ran out`,
      );
    }
    return returned;
  }

  async #putBackHeld(member: string, blamed: Blame | null): Promise<number | 'alive'> {
    const { redis, keys, entries } = this.#options;
    const heldKey = keys.held(member);
    const rewrite: Rewrite = (raw, field) => {
      const marked = markRedelivered(raw);
      return blamed === null ? marked : changeCrashes(marked, blamed.changeOf(field));
    };
    let returned = 0;
    for (;;) {
      // Newest first, each pushed to the front, so the oldest is consumed next. The message that was on trial is pushed last:
      // a restarted worker then takes it first, and runs it alone.
      const latest = (await redis.command('ZREVRANGE', heldKey, 0, CHUNK)) as string[];
      const isTried = (field: string): number => Number(field === blamed?.tried);
      const fields = latest.toSorted((a, b) => isTried(a) - isTried(b)).slice(0, CHUNK);
      if (fields.length === 0) return returned;
      const { restorable, vanished, poisonous } = await entries.read(fields, rewrite);
      const unroutable = restorable.filter((entry) => entry.lists.length === 0).map((entry) => entry.field);
      const { count, isAlive } = await PUT_BACK.run(redis, repeatable(keys), keys, {
        owner: heldKey,
        to: 'front',
        deadInstance: member,
        messages: toFirstList(restorable),
      });
      if (isAlive) return 'alive';
      returned += count;
      for (const { field, reason } of poisonous) await this.#condemn(member, field, reason);
      const leftover = [...vanished, ...unroutable];
      if (leftover.length > 0) await redis.command('ZREM', heldKey, ...leftover);
    }
  }

  async #condemn(member: string, field: string, reason: string): Promise<void> {
    const { redis, keys, quarantineMaxLength, logger } = this.#options;
    logger.error(`Entry ${field} of a dead member cannot be restored and goes to the quarantine: ${reason}`);
    await DEAD_LETTER.run(redis, repeatable(keys), keys, member, quarantineMaxLength, { field, queue: null, reason });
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
    // A damaged record costs its inboxes a look-up by places/abandoned.ts, never the recovery of what was held.
    return [];
  }
}
