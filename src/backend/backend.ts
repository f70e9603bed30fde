/**
 * The result backend as the rest of celeriac sees it: verbs on task ids, no keys, no bytes.
 * Every backend passes test/interop/backend/contract.ts. Counterparts: celery/backends/base.py (Backend, DisabledBackend), 5.6.3.
 */
import { BackendError } from '../errors.ts';
import type { ResultRecord, TaskMeta } from '../protocol/result-meta.ts';
import { NoChords, type Chords } from './chords.ts';
import type { RedisPort } from '../redis/base/port.ts';
import { NoGroups, type Groups } from './groups.ts';
import { NoKeyValue, type KeyValue } from './key-value.ts';
import type { WaitOptions } from './awaited-results.ts';

export interface StoreOptions {
  /** Seconds the meta lives in Redis; 0 or null: for ever. @defaultValue the backend's `result_expires` */
  readonly expiresSeconds?: number | null;
  /** Names the serializer, which must be an accepted one. @defaultValue `result_serializer` */
  readonly serializer?: string;
  /** Nothing is written where the task runs or has ended; looked at and written in one step. @defaultValue false */
  readonly onlyIfWaiting?: boolean;
}

export interface StoredMetas {
  readonly key: (taskId: string) => string;
  /** What `fetch` would give for these bytes; null for a key that is not there. Rejects with DecodeError. */
  readonly read: (taskId: string, payload: Buffer | null) => Promise<TaskMeta>;
}

export interface Backend {
  /** `host:port/db` for people and logs, `disabled` without a backend. */
  readonly displayUrl: string;
  readonly isEnabled: boolean;
  /** Texts kept beside the results. */
  readonly values: KeyValue;
  /** Counters of chords. */
  readonly chords: Chords;
  /** The connection that results go over, for the job layer, which lives in the same database; null if they are not in Redis. */
  readonly redis: RedisPort | null;
  /** For the job layer, too: it reads metas along with keys of its own, in one call. */
  readonly metas: StoredMetas;
  /** Structures of groups. */
  readonly groups: Groups;

  /**
   * Writes a state of a task and tells who waits for it; a stored SUCCESS stays. Settles when it is durable, which takes
   * as long as the server is away. Rejects with EncodeError when the record can't be serialised, with BackendError when the
   * server refuses it for good.
   */
  store(record: ResultRecord, options?: StoreOptions): Promise<void>;
  /** The stored meta; status PENDING where nothing is stored. Rejects with DecodeError when it is no meta. */
  fetch(taskId: string): Promise<TaskMeta>;
  /** As `fetch`, for many in the order asked; one that is no meta is an Error in its place. */
  fetchMany(taskIds: readonly string[]): Promise<(TaskMeta | Error)[]>;
  /** The first ready meta, stored already or to come. Rejects with TimeoutError when the time is over. */
  wait(taskId: string, options?: WaitOptions<TaskMeta>): Promise<TaskMeta>;
  /** Tells of the end of each of these tasks, until the function that is returned is called. */
  watch(taskIds: readonly string[], onReady: (meta: TaskMeta) => void): () => void;
  /** Deletes the stored meta. */
  forget(taskId: string): Promise<void>;
  /** Deletes results and groups that are older than `result_expires`. Absent where they expire by themselves. */
  cleanup?(): Promise<void>;
  /** Writes what is pending, rejects whoever waits, closes the connections. Idempotent. */
  close(): Promise<void>;
}

/** `result_backend` is not set: storing does nothing, so tasks run; asking for a result is an error. */
export class DisabledBackend implements Backend {
  readonly displayUrl = 'disabled';
  readonly isEnabled = false;
  readonly values = new NoKeyValue();
  readonly chords = new NoChords();
  readonly redis = null;
  readonly groups = new NoGroups();
  readonly metas = { key: noMeta, read: noMeta };

  async store(): Promise<void> {
    // Nobody can ask for it.
  }

  async fetch(): Promise<TaskMeta> {
    throw noBackend();
  }

  async fetchMany(): Promise<(TaskMeta | Error)[]> {
    throw noBackend();
  }

  async wait(): Promise<TaskMeta> {
    throw noBackend();
  }

  watch(): () => void {
    throw noBackend();
  }

  async forget(): Promise<void> {
    throw noBackend();
  }

  async close(): Promise<void> {
    // Nothing was opened.
  }
}

function noMeta(): never {
  throw noBackend();
}

function noBackend(): BackendError {
  return new BackendError('no result backend is configured: set result_backend (redis://...) to read results');
}
