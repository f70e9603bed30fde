/**
 * Key-value store for small strings, such as checkpoints and application data attached to a job. It uses the result
 * backend's Redis, or the broker if results are not in Redis.
 * Counterpart: `app.backend.client` (get, setex, delete) in Python task code. To match it, keys do not get the
 * backend's prefix.
 */
import {
  ANY_CALL,
  noStore,
  type ProgressAction,
  type ProgressAddress,
  type ProgressValues,
  type StoredProgress,
} from './progress.ts';

export interface KeyValue extends ProgressValues {
  /** Returns the value, or null if the key does not exist. Rejects with BackendError. */
  get(key: string): Promise<string | null>;
  /**
   * Resolves once Redis has stored the value. `expiresSeconds` must be a positive integer. Rejects with BackendError.
   */
  set(key: string, value: string, expiresSeconds: number): Promise<void>;
  /** Returns all fields of a hash, or an empty object if the hash does not exist. */
  getFields(hash: string): Promise<Readonly<Record<string, string>>>;
  delete(...keys: string[]): Promise<void>;
  /** Like `get` for several keys. Returns the values in the given order. */
  getMany(keys: readonly string[]): Promise<(string | null)[]>;
  /** Appends strings to a list, trims it to the last `keep` items and resets its TTL. */
  append(key: string, texts: readonly string[], keep: number, expiresSeconds: number): Promise<void>;
  /**
   * Counts one call against a rate limit of `limit` calls per `perSeconds`. Returns 0 if the call is allowed now, or
   * else the milliseconds to wait before trying again.
   */
  takeTurn(key: string, limit: number, perSeconds: number): Promise<number>;
  /** Returns a view of the store that makes one attempt, for a caller that decides about retries itself. @internal */
  withoutRetries?(): KeyValue;
}

export const KEY_VALUE_METHODS = [
  'get',
  'set',
  'progress',
  'isShared',
  'getFields',
  'delete',
  'getMany',
  'append',
  'takeTurn',
] as const satisfies readonly (keyof KeyValue)[];

export type KeyValueMethod = (typeof KEY_VALUE_METHODS)[number];

type Methods = Record<KeyValueMethod, (...args: unknown[]) => Promise<unknown>>;

/** Each run makes two such stores, so they share their methods. */
class Forwarder {
  readonly call: (method: KeyValueMethod, args: unknown[]) => Promise<unknown>;

  constructor(call: Forwarder['call']) {
    this.call = call;
  }

  static {
    for (const method of KEY_VALUE_METHODS)
      (this.prototype as Forwarder & Methods)[method] = function (this: Forwarder, ...args) {
        return this.call(method, args);
      };
  }
}

/** Returns a store that passes each operation to `call`. */
export function keyValueOf(call: Forwarder['call']): KeyValue {
  return new Forwarder(call) as Forwarder & KeyValue;
}

/** Calls a method of a store by its name. */
export function callKeyValue(store: KeyValue, method: KeyValueMethod, args: readonly unknown[]): Promise<unknown> {
  if (method === 'progress' && store.progress === undefined) return Promise.reject(noStore());
  if (method === 'isShared' && store.isShared === undefined) return Promise.resolve(false);
  return (store as unknown as Methods)[method](...args);
}

/** Returns a view of a store in which `around` decides when an operation runs. */
export function forwardingKeyValue(
  store: KeyValue,
  around: (operation: () => Promise<unknown>) => Promise<unknown>,
): KeyValue {
  // A store without `progress` is not wrapped. The wrapper would have that method, and callers would take it for Redis.
  if (store.progress === undefined) return store;
  return keyValueOf((method, args) => around(() => callKeyValue(store, method, args)));
}

/** In-memory implementation, for tasks that are called directly and for tests. */
export class MemoryKeyValue implements KeyValue {
  readonly #values = new Map<string, { readonly value: string; readonly expiresAtMs: number }>();
  readonly #hashes = new Map<string, Map<string, string>>();
  /** The call in front, by hash. */
  readonly #owners = new Map<string, string>();

  async get(key: string): Promise<string | null> {
    return this.#read(key);
  }

  #read(key: string): string | null {
    const entry = this.#values.get(key);
    return entry === undefined || entry.expiresAtMs <= Date.now() ? null : entry.value;
  }

  async set(key: string, value: string, expiresSeconds: number): Promise<void> {
    this.#write(key, value, expiresSeconds);
  }

  #write(key: string, value: string, expiresSeconds: number): void {
    this.#values.set(key, { value, expiresAtMs: Date.now() + expiresSeconds * 1000 });
  }

  async progress(address: ProgressAddress, action: ProgressAction): Promise<StoredProgress> {
    const { key, hash, call, flags = [] } = address;
    const nothing = { checkpoint: null, fields: {}, isFlagged: flags.some((flag) => this.#read(flag) !== null) };
    this.#moveToFront(address);
    const fields = this.#hashes.get(hash) ?? new Map<string, string>();
    if (action.kind === 'read') return { ...nothing, checkpoint: this.#read(key), fields: Object.fromEntries(fields) };
    if (action.kind === 'pick')
      return { ...nothing, fields: Object.fromEntries([...fields].filter(([name]) => action.names.includes(name))) };
    if (action.kind === 'write') {
      if (action.unlessFlagged === true && nothing.isFlagged) return nothing;
      if (address.unlessSet?.some((name) => fields.has(name)) === true) return nothing;
      for (const [name, text] of action.fields) fields.set(name, text);
      for (const name of action.drop) fields.delete(name);
      this.#hashes.set(hash, fields);
      if (call !== ANY_CALL) this.#owners.set(hash, call);
      this.#write(key, (action.keepsCheckpoint ? this.#read(key) : null) ?? action.checkpoint, action.seconds);
    }
    if (action.kind === 'clear' || action.kind === 'disown') this.#owners.delete(hash);
    if (action.kind === 'clear') await this.delete(key, hash);
    return nothing;
  }

  /** Moving costs nothing in memory, so every access does. */
  #moveToFront({ key, hash, call }: ProgressAddress): void {
    const owner = this.#owners.get(hash);
    if (call === ANY_CALL || call === owner || (owner === undefined && !this.#hashes.has(`${hash}\n${call}`))) return;
    for (const [entries, name] of [
      [this.#values, key],
      [this.#hashes, hash],
    ] as const) {
      if (owner !== undefined) rename(entries, name, `${name}\n${owner}`);
      rename(entries, `${name}\n${call}`, name);
    }
    this.#owners.set(hash, call);
  }

  async getFields(hash: string): Promise<Readonly<Record<string, string>>> {
    return Object.fromEntries(this.#hashes.get(hash) ?? []);
  }

  async delete(...keys: string[]): Promise<void> {
    for (const key of keys) {
      this.#values.delete(key);
      this.#hashes.delete(key);
    }
  }

  async getMany(keys: readonly string[]): Promise<(string | null)[]> {
    return Promise.all(keys.map((key) => this.get(key)));
  }

  async append(): Promise<void> {
    // Lists are discarded, because their only readers use Redis.
  }

  /** Always returns 0 (no wait), because there are no other processes to share the rate limit with. */
  async takeTurn(): Promise<number> {
    return 0;
  }
}

function rename(entries: Map<string, unknown>, from: string, to: string): void {
  if (entries.has(from)) entries.set(to, entries.get(from));
  entries.delete(from);
}
