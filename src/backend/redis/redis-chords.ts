/**
 * Chord counters in Redis, with the same keys as Celery's.
 * Counterpart: celery/backends/redis.py on_chord_part_return, set_chord_size, add_to_chord, 5.7.0.
 */
import { randomUUID } from 'node:crypto';
import { BackendError } from '../../errors.ts';
import { SUCCESS } from '../../protocol/states.ts';
import { withoutScript } from '../../redis/base/errors.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { Chunker } from '../../util/async/chunker.ts';
import { pause } from '../../util/async/sleep.ts';
import type { ChordEnd, ChordPart, Chords, AddPartReply, PartPlace, Uncount } from '../chords.ts';
import type { MetaCodec } from '../meta-codec.ts';
import type { ResultKeys } from './keys.ts';
import { type RetryContext, withRetries } from './retrying-reads.ts';
import {
  ADD_PARTS,
  ADD_TO_CHORD_SIZE,
  BEGIN_CHORD,
  END_CHORD,
  RENEW_CHORD_LOCK,
  UNCOUNT_PART,
  type PartToAdd,
} from './scripts.ts';

export interface RedisChordsOptions {
  readonly redis: RedisPort;
  readonly keys: ResultKeys;
  readonly codec: MetaCodec;
  readonly retryContext: RetryContext;
  /** `result_chord_expires` in whole seconds. 0 means no expiry. */
  readonly expiresSeconds: number;
  /** TTL of the saved chord header, which can also be read as a group result. */
  readonly headerExpiresSeconds: number;
  /** The transport option `result_chord_ordered`. All workers must use the same value. */
  readonly isOrdered: boolean;
  /** TTL in milliseconds of the lock that a worker takes to send the chord's body. */
  readonly lockMs: number;
}

/**
 * Minimum TTL of the value `done` that a finished chord leaves in its lock key, so that a header task that arrives late
 * can tell that the chord has finished. Celery 5.7: `done_expires` in backends/redis.py.
 */
const DONE_SECONDS = 300;
/** Maximum number of header results per read, because Redis blocks other clients during a command. */
const CHUNK = 1000;
const BUSY_PAUSE_MS = 200;

export class RedisChords implements Chords {
  readonly #options: RedisChordsOptions;
  readonly #adder: Chunker<PartToAdd, string>;

  constructor(options: RedisChordsOptions) {
    this.#options = options;
    this.#adder = new Chunker({
      maxItems: 100,
      maxBytes: 1024 * 1024,
      weigh: ({ member }) => member.length,
      run: (parts) => withRetries('chord parts not counted', options.retryContext, () => this.#add(parts)),
    });
  }

  keysOf(groupId: string): string[] {
    const [parts, added, size, counted, _lock, header, ids] = this.#options.keys.chord(groupId);
    return [parts, added, size, counted, header, ids] as string[];
  }

  async setSize(groupId: string, size: number): Promise<void> {
    const { redis, keys, retryContext, expiresSeconds } = this.#options;
    await withRetries('chord size not stored', retryContext, () =>
      BEGIN_CHORD.run(redis, keys.chord(groupId), size, expiresSeconds),
    );
  }

  async addToSize(groupId: string): Promise<void> {
    const { redis, keys, retryContext, expiresSeconds } = this.#options;
    const token = `added:${randomUUID()}`;
    await withRetries('chord size not increased', retryContext, () =>
      ADD_TO_CHORD_SIZE.run(redis, keys.chord(groupId), token, expiresSeconds),
    );
  }

  async add(part: ChordPart, token: string): Promise<AddPartReply> {
    const { groupId, groupIndex, taskId, state, result } = part;
    const { codec, keys } = this.#options;
    const encoded = codec.encodePart(taskId, state, result);
    const toAdd = { ...encoded, keys: keys.chord(groupId), groupIndex, taskId, token, isSuccess: state === SUCCESS };
    for (;;) {
      const status = await this.#adder.add(toAdd);
      if (status !== 'busy') return status as AddPartReply;
      // 'busy' means that all header tasks have finished, but another worker has the lock for sending the chord's body.
      // That worker may die before it sends the body, so keep asking until it has finished or its lock has expired.
      const { signal } = this.#options.retryContext;
      await pause(BUSY_PAUSE_MS, signal);
      if (signal.aborted) throw new BackendError(`chord ${groupId} not completed: the result backend is closed`);
    }
  }

  async read(groupId: string): Promise<ChordPart[]> {
    const { redis, keys, retryContext, codec, isOrdered } = this.#options;
    const key = keys.chordParts(groupId);
    const partKeys = isOrdered ? null : await this.#partKeysOf(groupId);
    const parts = new Map<string, ChordPart>();
    const stride = isOrdered ? 2 : 1;
    for (let start = 0; ; start += CHUNK) {
      const range = [key, start, start + CHUNK - 1] as const;
      const reply = (await withRetries('chord parts not read', retryContext, () =>
        isOrdered ? redis.commandBuffers('ZRANGE', ...range, 'WITHSCORES') : redis.commandBuffers('LRANGE', ...range),
      )) as Buffer[];
      for (let i = 0; i < reply.length; i += stride) {
        const { taskId, state, result } = await codec.decodePart(reply[i] as Buffer);
        // Build a key for dropping duplicate results. The task id alone is not enough: a header can list the same id
        // twice (a frozen signature used twice), and the body needs both results. So the key also has the task's index
        // in the header, which is its score in the sorted set.
        const partKey = partKeys === null ? `${taskId}:${String(reply[i + 1])}` : partKeys(taskId);
        const known = parts.get(partKey);
        // Python workers before Celery 5.7 store two results for one header task if it ran twice with different
        // outcomes. Keep the first one, unless it is not a success and the later one is.
        if (known === undefined || (known.state !== SUCCESS && state === SUCCESS))
          parts.set(partKey, { groupId, groupIndex: null, taskId, state, result });
      }
      if (reply.length < CHUNK * stride) return [...parts.values()];
    }
  }

  async reopen(part: PartPlace): Promise<Uncount | null> {
    const { redis, keys, codec, isOrdered } = this.#options;
    const [key, score] = [keys.chordParts(part.groupId), part.groupIndex ?? '+inf'];
    const members = await (isOrdered
      ? redis.commandBuffers('ZRANGEBYSCORE', key, score, score)
      : redis.commandBuffers('LRANGE', key, 0, -1));
    for (const member of members as Buffer[]) {
      const { taskId, state } = await codec.decodePart(member);
      if (taskId !== part.taskId || state === SUCCESS) continue;
      const run = (action: 'prepare' | 'commit'): Promise<boolean> =>
        UNCOUNT_PART.run(redis, keys.chord(part.groupId), action, isOrdered, part, member);
      return (await run('prepare')) ? () => run('commit') : null;
    }
    return null;
  }

  async size(groupId: string): Promise<number | null> {
    const { redis, keys, retryContext } = this.#options;
    const [size, added] = (await withRetries('chord size not read', retryContext, () =>
      redis.command('MGET', keys.chordSize(groupId), keys.chordAdded(groupId)),
    )) as [string | null, string | null];
    return size === null ? null : Number(size) + Number(added ?? 0);
  }

  async hold(groupId: string, token: string): Promise<boolean> {
    const { redis, keys, retryContext, lockMs } = this.#options;
    return withRetries('chord lock not renewed', retryContext, () =>
      RENEW_CHORD_LOCK.run(redis, keys.chord(groupId), token, lockMs),
    );
  }

  async end(groupId: string, token: string, how: ChordEnd): Promise<void> {
    const { redis, keys, retryContext, expiresSeconds, lockMs } = this.#options;
    const doneSeconds = Math.max(DONE_SECONDS, Math.ceil((lockMs / 1000) * 2));
    const keptSeconds = how === 'failed' ? expiresSeconds : doneSeconds;
    await withRetries('chord not ended', retryContext, () =>
      END_CHORD.run(redis, keys.chord(groupId), token, how, keptSeconds),
    );
  }

  /**
   * For `result_chord_ordered = false`, where header results are stored in a list without their header index. Returns a
   * function that, given the task id of each list item in turn, returns that task's next `<id>:<index>` from the set of
   * counted tasks (`.d`). Once a task has none left, its last one is repeated, so that surplus items are dropped as
   * duplicates.
   */
  async #partKeysOf(groupId: string): Promise<(taskId: string) => string> {
    const { redis, keys, retryContext } = this.#options;
    const counted = (await withRetries('chord parts not read', retryContext, () =>
      redis.command('SMEMBERS', keys.chordCounted(groupId)),
    )) as string[];
    const partKeys = new Map<string, string[]>();
    for (const partKey of counted) {
      const taskId = partKey.slice(0, partKey.lastIndexOf(':'));
      partKeys.set(taskId, [...(partKeys.get(taskId) ?? []), partKey]);
    }
    return (taskId) => {
      const [first = taskId, ...others] = partKeys.get(taskId) ?? [];
      if (others.length > 0) partKeys.set(taskId, others);
      return first;
    };
  }

  async #add(parts: readonly PartToAdd[]): Promise<(string | Error)[]> {
    const { redis, codec } = this.#options;
    const replies = await ADD_PARTS.run(redis, parts, { ...this.#options, headBytes: codec.partHeadBytes });
    return replies.map((status) =>
      typeof status === 'string' ? status : new BackendError(`chord part not counted: ${withoutScript(status.reason)}`),
    );
  }
}
