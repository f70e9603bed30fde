/**
 * The result backend interface that the rest of celeriac uses. It works with task ids and hides keys and serialization.
 * Every backend passes test/interop/backend/contract.ts. Counterparts: celery/backends/base.py (Backend,
 * DisabledBackend), 5.6.3.
 */
import { BackendError } from '../errors.ts';
import type { ResultRecord, TaskMeta } from '../protocol/result-meta.ts';
import type { ValueOwner } from '../log/warn-once.ts';
import type { LoadJson } from '../protocol/serializers/json.ts';
import type { Chords } from './chords.ts';
import type { RedisPort } from '../redis/base/port.ts';
import type { Groups } from './groups.ts';
import type { KeyValue } from './key-value.ts';
import type { WaitOptions } from './awaited-results.ts';
import type { Credit } from '../redis/memory/credit.ts';
import { noStore } from './progress.ts';

export interface OpenOptions {
  /** Retries writes forever, however long the backend is unreachable. Workers set this. @defaultValue false */
  readonly retryForever?: boolean;
  /** Lets the Redis backend write to a full server, if that is also the broker. Workers set this. */
  readonly credit?: Credit;
  /**
   * Returns the app's broker connection. The SQL and Django cache backends keep checkpoints and locks there; the Redis
   * backend calls this only when it is out of memory.
   */
  readonly broker: () => RedisPort;
}

export interface StoreOptions {
  /** The task that is named in a warning if an object in the result is serialized as `{}`. */
  readonly owner?: ValueOwner | undefined;
  /** TTL of the result in Redis, in seconds. 0 or null means no expiry. @defaultValue the backend's `result_expires` */
  readonly expiresSeconds?: number | null;
  /** Name of the serializer, which must be an accepted one. @defaultValue `result_serializer` */
  readonly serializer?: string;
  /**
   * Skips the write if the task is already running or finished. The check and the write are atomic.
   * @defaultValue false
   */
  readonly onlyIfWaiting?: boolean;
}

export interface StoredMetas {
  readonly key: (taskId: string) => string;
  /** Decodes a stored value as `fetch` does. Pass null if the key does not exist. Rejects with DecodeError. */
  readonly read: (taskId: string, payload: Buffer | null) => Promise<TaskMeta>;
  readonly writer: () => StateWriter;
}

/** The parts of `store`, for a script that writes a task's state together with keys of its own. */
export interface StateWriter {
  /** The connection for that script. It waits for replicas. */
  readonly redis: RedisPort;
  /** Resolves once this process has no pending write of the task's state, which would overwrite the script's. Undefined if it has none. */
  readonly flushed: (taskId: string) => Promise<void> | undefined;
  /** @throws what `store` rejects with if a state cannot be encoded, or is too large */
  readonly encode: (record: ResultRecord, options?: StoreOptions) => EncodedState;
  /** Reports that the script has stored a state, and whether a subscriber has received it. */
  readonly stored: (state: EncodedState, isReceived: boolean) => void;
}

export interface EncodedState {
  readonly key: string;
  readonly value: string | Buffer;
  readonly expiresSeconds: number;
}

export const NO_METAS: StoredMetas = { key: noMeta, read: noMeta, writer: noMeta };

export interface Backend {
  /** `host:port/db` for display and logs, or `disabled` if there is no backend. */
  readonly displayUrl: string;
  readonly isEnabled: boolean;
  /** Key-value store for small strings, such as checkpoints. */
  readonly values: KeyValue;
  /** Tracks which tasks of a chord's header have finished, and decides which worker sends the chord's body. */
  readonly chords: Chords;
  /**
   * The backend's Redis connection, or null if results are not in Redis. Jobs (long-running tasks that can be paused
   * and resumed) keep their state in the same database, and use this connection.
   */
  readonly redis: RedisPort | null;
  /**
   * Exposes the Redis key of a task's result and the decoder for its value. The code in src/features/jobs/store uses them to read a
   * result together with its own keys in one Redis call.
   */
  readonly metas: StoredMetas;
  /** Saves and restores group results. */
  readonly groups: Groups;

  /**
   * Stores a task state and notifies the clients that wait for it. A stored SUCCESS is never overwritten. Resolves once
   * the state is written, so it stays pending while the server is unreachable. Rejects with EncodeError if the record
   * cannot be serialized, or with BackendError if the server rejects it permanently.
   */
  store(record: ResultRecord, options?: StoreOptions): Promise<void>;
  /**
   * Returns the task's stored result meta, or a PENDING meta if there is none. Rejects with DecodeError if the stored
   * value is invalid.
   */
  fetch(taskId: string): Promise<TaskMeta>;
  /**
   * Like `fetch` for several tasks, in the given order. An invalid stored value yields an Error at its index.
   * @param loadJson - parses JSON results instead of `loads`. The cache is then not used.
   */
  fetchMany(taskIds: readonly string[], loadJson?: LoadJson): Promise<(TaskMeta | Error)[]>;
  /**
   * Resolves with the task's result meta once the task is in a ready state. Rejects with TimeoutError if the timeout
   * expires first.
   */
  wait(taskId: string, options?: WaitOptions<TaskMeta>): Promise<TaskMeta>;
  /** Calls `onReady` for each of the tasks when it finishes. Returns a function that stops watching. */
  watch(taskIds: readonly string[], onReady: (meta: TaskMeta) => void): () => void;
  /** Deletes the stored meta. */
  forget(taskId: string): Promise<void>;
  /**
   * Deletes results and groups older than `result_expires`. Not implemented by backends whose entries expire
   * automatically.
   */
  cleanup?(): Promise<void>;
  /** Flushes pending writes, rejects pending waits and closes the connections. Idempotent. */
  close(): Promise<void>;
}

const refusing = (what?: string) => (): Promise<never> => Promise.reject(noStore(what));

const noChord = (): Promise<never> =>
  Promise.reject(
    new BackendError('chords are counted in the result backend, and none is configured: set result_backend'),
  );

/** Chords cannot work without a result backend, so every method rejects. */
export const NO_CHORDS: Chords = {
  setSize: noChord,
  addToSize: noChord,
  add: noChord,
  read: noChord,
  size: noChord,
  hold: noChord,
  end: noChord,
};

/** Used when `result_backend` is not set. Storing is a no-op so that tasks can run, and reading a result throws. */
export class DisabledBackend implements Backend {
  readonly displayUrl = 'disabled';
  readonly isEnabled = false;
  /** Every method rejects, because silently losing a checkpoint would be worse than an error. */
  readonly values: KeyValue = {
    get: refusing(),
    set: refusing(),
    getFields: refusing(),
    delete: refusing(),
    getMany: refusing(),
    append: refusing('job logs'),
    takeTurn: refusing('throttles'),
  };
  readonly chords = NO_CHORDS;
  readonly redis = null;
  readonly groups: Groups = { save: refusing('groups'), restore: refusing('groups'), delete: refusing('groups') };
  readonly metas = NO_METAS;
  readonly fetch = noResult;
  readonly fetchMany = noResult;
  readonly wait = noResult;
  readonly watch = noMeta;
  readonly forget = noResult;

  async store(): Promise<void> {
    // Results are discarded when there is no backend.
  }

  async close(): Promise<void> {
    // There are no connections to close.
  }
}

function noMeta(): never {
  throw new BackendError('no result backend is configured: set result_backend (redis://...) to read results');
}

async function noResult(): Promise<never> {
  return noMeta();
}
