/**
 * Keeps a revoke in force for the messages that existed when it was made, however long they wait. The set of revoked
 * ids expires, so that an id can be used again. Celery's messages have no send time, so a search (revoke-search.ts)
 * checks which messages a revoke meant. For each queue, a revoke is in one of these states:
 *
 *   state      in Redis                              applies to                       next
 *   unchecked  in `revoke-log`, above the queue's    each message of the queue that   checked, when a worker of the
 *              position in `revoke-checks`           has the id or stamp              queue has searched its messages
 *   checked    the delivery tags that the search     the messages with those tags     forgotten
 *              found are in `revoked-messages`
 *   forgotten  pushed out by `worker_revokes_max` later revokes, or later tags
 *
 * No state ends with time, so an outage or a queue without workers only delays the search. Each worker has a copy of
 * this state, which is on the safe side when it is out of date.
 *
 * A later task of a canvas has no message yet when it is revoked. It is judged by the time of its canvas
 * (protocol/canvas-time.ts). Python's messages have no time, so the search also records those that lead to such a task.
 */
import type { Logger } from '../../log.ts';
import { canvasTimeIn, revokeMarginMs } from '../../protocol/canvas-time.ts';
import type { Envelope } from '../../protocol/envelope.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript } from '../../redis/scripting/script.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import { LimitedSet } from '../../util/values/limited-set.ts';
import { sentAtMs } from '../base/delivery-tag.ts';
import type { BrokerKeys } from '../base/keys.ts';
import type { Found, PlaceSettings } from '../places/place.ts';
import { base64Forms, literalPartOf } from '../places/places.ts';
import { isUncheckedFor, logMembersOf, searchNameOf, tagOf, type RevokedSettings } from './revoked-store.ts';

export interface QueuedRevokesOptions {
  readonly redis: RedisPort;
  readonly settings: PlaceSettings;
  readonly config: Omit<RevokedSettings, 'celeriacRevokedStore'>;
  readonly logger: Logger;
  /** Returns the queues that the worker consumes, including paused ones. */
  readonly queues: () => readonly string[];
  /** Starts a search, which calls `nextCheck`. */
  readonly search: () => void;
}

/** Collects the messages to which the unchecked revokes apply. */
export interface Check {
  /** Each of those messages contains one of these strings. */
  readonly terms: readonly string[];
  /** A revoke must be checked well before it expires, or it would apply to messages that are sent after that. */
  readonly maxDelayMs: number;
  readonly note: (message: Found) => void;
  /** Marks the queues as checked. Call it only after a complete search. */
  readonly save: () => Promise<void>;
}

/** Positions are scores in `revoke-log`: Redis' time in microseconds, strictly increasing. */
interface Unchecked {
  /** The position of each revoked id or stamp. */
  readonly revokes: Map<string, number>;
  /** The position up to which each queue is checked. */
  readonly checks: ReadonlyMap<string, number>;
}

const CHUNK = 1000;

/** Precedes the tag of a message in `revoked-messages` if only a later task of its canvas is revoked. */
const BEFORE = 'before:';

const READ = defineScript({
  file: 'broker/control/lua/read-queued-revokes.lua',
  call: (keys: BrokerKeys, tagsAfter: number, queues: readonly string[]) => ({
    keys: [keys.revokeLog, keys.revokeChecks, keys.revokedMessages],
    args: [tagsAfter, ...queues],
  }),
  reply: reply.record({
    checks: reply.list(reply.decimal),
    revokes: reply.rows({ member: reply.text, position: reply.decimal }),
    tags: reply.rows({ tag: reply.text, position: reply.decimal }),
  }),
});

const SAVE = defineScript({
  file: 'broker/control/lua/save-revoke-check.lua',
  call: (keys: BrokerKeys, max: number, tags: readonly string[], upTo: number, queues: readonly string[]) => ({
    keys: [keys.revokeChecks, keys.revokedMessages],
    args: [max, upTo, tags.length, ...tags, ...queues],
  }),
  reply: reply.ignored,
});

export class QueuedRevokes {
  readonly #options: QueuedRevokesOptions;
  readonly #tags: LimitedSet;
  #tagsReadUpTo = 0;
  #unchecked: Unchecked = { revokes: new Map(), checks: new Map() };
  /**
   * Revoked task ids that this worker has not read back from `revoke-log` yet, each with the value of `#reads` when it
   * was stored. A read that was already in progress may miss the id, so only a later read removes it.
   */
  readonly #unread = new Map<string, number>();
  #reads = 0;
  readonly #adding = new Set<string>();
  /** The time of the latest revoke that this worker knows of, in Unix milliseconds. */
  #latestMs = 0;

  constructor(options: QueuedRevokesOptions) {
    this.#options = options;
    this.#tags = new LimitedSet(options.config.workerRevokesMax, Infinity, () => 0);
  }

  /** Returns true if the message was revoked while it existed, even if that revoke has expired. */
  has(id: string | null, envelope: Envelope, queue: string): boolean {
    if (this.#tags.size > 0 && this.#tags.has(tagOf(envelope))) return true;
    if (this.#unread.size > 0 && id !== null && this.#unread.has(id)) return true;
    return this.#unchecked.revokes.size > 0 && this.#matches(this.#unchecked, id, envelope, queue);
  }

  /** Returns the time at which a message's canvas was sent, or undefined if no revoke has come since. */
  canvasTimeOf(
    { properties }: Pick<Envelope, 'properties'>,
    decode: () => Envelope,
    queue: string,
  ): number | undefined {
    const given = canvasTimeIn(properties);
    if (given !== undefined || this.#latestMs === 0) return given;
    const sentAt = sentAtMs(properties['delivery_tag']);
    if (sentAt === null) {
      const envelope = decode();
      if (this.#tags.has(BEFORE + tagOf(envelope)) || this.#leadsToRevoked(this.#unchecked, envelope, queue)) return 0;
    }
    const time = sentAt ?? Date.now();
    return time <= this.#latestMs + this.#marginMs ? time : undefined;
  }

  /** Returns true if a later task was revoked after its canvas was sent. The promise never rejects. */
  hasLaterTask(id: string, decode: () => Envelope, canvasAtMs: number): false | Promise<boolean> {
    // If the canvas is this recent, no revoke that applies to it has expired yet. The worker has those in memory, so
    // Redis need not be asked.
    if (Date.now() - canvasAtMs < this.#marginMs) return false;
    const { redis, settings, logger } = this.#options;
    const applies = (position: string | null): boolean =>
      position !== null && canvasAtMs <= Number(position) / 1000 + this.#marginMs;
    return redis.command('ZMSCORE', settings.keys.revokeLog, ...logMembersOf(id, decode())).then(
      (positions) => (positions as (string | null)[]).some(applies),
      (error: unknown) => {
        logger.error(`Cannot read the expired revokes, so task ${id} may run despite one: ${errorMessage(error)}`);
        return false;
      },
    );
  }

  get #marginMs(): number {
    return revokeMarginMs(this.#options.config.workerRevokeExpires);
  }

  /** Call this after new revokes have been stored, and then start a search. @param ids - the task ids among them. */
  stored(ids: readonly string[]): void {
    for (const id of ids) this.#unread.set(id, this.#reads);
    this.#latestMs = Math.max(this.#latestMs, Date.now());
  }

  /** Reads the state from Redis. This must be done before the worker takes a message. */
  async load(): Promise<void> {
    let isChecked = false;
    try {
      isChecked = (await this.#read()).revokes.size === 0;
    } finally {
      if (!isChecked) this.#options.search();
    }
  }

  /** Runs `consume`, which makes the worker consume another queue, once the revokes of that queue are known. */
  async addQueue(queue: string, consume: () => Promise<void>): Promise<void> {
    this.#adding.add(queue);
    try {
      await this.#read();
      await consume();
    } finally {
      this.#adding.delete(queue);
    }
    if (this.#unchecked.revokes.size > 0) this.#options.search();
  }

  /** Reads the state from Redis. Returns a check of these queues, or undefined if all revokes are checked. */
  async nextCheck(queues: readonly string[]): Promise<Check | undefined> {
    const { redis, settings, config } = this.#options;
    const unchecked = await this.#read(queues);
    const upTo = [...unchecked.revokes.values()].at(-1);
    if (upTo === undefined) return undefined;
    const names = Array.from(unchecked.revokes.keys(), (member) => literalPartOf(searchNameOf(member)));
    const found = new Set<string>();
    return {
      terms: names.flatMap((name) => [name, ...base64Forms(name)]),
      maxDelayMs: (config.workerRevokeExpires * 1000) / 4,
      note: ({ taskId, envelope, queue }) => {
        if (tagOf(envelope) === '') return;
        if (this.#leadsToRevoked(unchecked, envelope, queue)) found.add(BEFORE + tagOf(envelope));
        if (this.#matches(unchecked, taskId, envelope, queue)) found.add(tagOf(envelope));
      },
      save: async () => {
        const tags = [...found];
        for (let at = 0; at < tags.length; at += CHUNK)
          await SAVE.run(redis, settings.keys, config.workerRevokesMax, tags.slice(at, at + CHUNK), 0, []);
        await SAVE.run(redis, settings.keys, config.workerRevokesMax, [], upTo, queues);
      },
    };
  }

  async #read(searched: readonly string[] = []): Promise<Unchecked> {
    const { redis, settings } = this.#options;
    const queues = [...new Set([...this.#options.queues(), ...this.#adding, ...searched])];
    const number = (this.#reads += 1);
    const { checks, revokes, tags } = await READ.run(redis, settings.keys, this.#tagsReadUpTo, queues);
    for (const { tag, position } of tags) {
      this.#tags.add(tag);
      this.#tagsReadUpTo = Math.max(this.#tagsReadUpTo, position);
    }
    this.#unchecked = {
      revokes: new Map(revokes.map(({ member, position }) => [member, position])),
      checks: new Map(queues.map((queue, i) => [queue, checks[i] ?? 0])),
    };
    this.#latestMs = Math.max(this.#latestMs, Math.max(revokes.at(-1)?.position ?? 0, ...checks) / 1000);
    for (const [id, before] of this.#unread) if (before < number) this.#unread.delete(id);
    return this.#unchecked;
  }

  #matches({ revokes, checks }: Unchecked, id: string | null, envelope: Envelope, queue: string): boolean {
    const { workerRevokeExpires } = this.#options.config;
    return logMembersOf(id, envelope).some((member) =>
      isUncheckedFor(envelope, revokes.get(member) ?? 0, checks.get(queue) ?? 0, workerRevokeExpires),
    );
  }

  /** Returns true if a message has no send time, and one of these revokes has the id of a later task. */
  #leadsToRevoked({ revokes, checks }: Unchecked, envelope: Envelope, queue: string): boolean {
    if (revokes.size === 0 || sentAtMs(tagOf(envelope)) !== null) return false;
    return laterIdsOf(envelope).some((id) => (revokes.get(id) ?? 0) > (checks.get(queue) ?? 0));
  }
}

/** Returns the ids of a canvas's later tasks. They are in the message's body, and are found only in uncompressed JSON. */
function laterIdsOf({ body }: Envelope): string[] {
  const text = Buffer.from(body, 'base64').toString();
  return Array.from(text.matchAll(/"task_id": ?"([^"\\]+)"/gu), ([, id]) => id as string);
}
