/**
 * Manages the keys of the task option `unique` for a worker. The rules are in docs/write/unique.md, and
 * README.md has the states and transitions.
 *
 * A key is not a lock. A call holds it only while the call's message exists in Redis or its task is running, so a
 * message that was purged or run by a Python worker blocks nothing. If the search for that message wrongly misses it,
 * no harm is done: the next call acquires the key, and the missed call finds the key taken when it arrives.
 */
import type { BrokerKeys } from '../../../broker/base/keys.ts';
import type { AwaitedMessage } from '../../../broker/base/waiting.ts';
import { debounceNameOf } from '../debounce/debounced.ts';
import type { Found, Place, PlaceSettings } from '../../../broker/places/place.ts';
import { Places } from '../../../broker/places/places.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import { Chunker } from '../../../util/async/chunker.ts';
import { BEGIN_UNIQUE, ENTER_UNIQUE, PARKED_UNIQUE, RELEASE_UNIQUE } from './scripts.ts';
import { SWEEP_UNIQUE, UNIQUE_BLOCKER, UNIQUE_HOLDERS, WAKE_UNIQUE } from './scripts.ts';
import type { ChunkScript, EnteringCall, EnterResult, UnseenHolder } from './scripts.ts';

const MAX_CHUNK = 100;
/** Approximate maximum number of keys that `inspect limits` shows. */
const MAX_SHOWN = 200;
const LIVE_PLACES: readonly Place[] = ['queued', 'arriving', 'held', 'parked', 'limited'];

type OnQueued = (message: AwaitedMessage) => Promise<void> | undefined;

export class Uniques {
  /** Records that the task that holds a unique key is starting to run. */
  readonly begin;
  /**
   * Releases the unique key of a finished task. If other calls wait for the key, the caller should call `wake`.
   */
  readonly release;
  /**
   * Must be called after a message was stored in Redis to wait for its unique key.
   */
  readonly parked;
  readonly #enter;
  /**
   * Checks whether the message of the call that holds a key still exists. Concurrent checks share one search of the
   * queues.
   */
  readonly #search: Chunker<UnseenHolder, boolean>;
  readonly #redis: RedisPort;
  readonly #keys: BrokerKeys;
  readonly #places: Places;
  #sweepCursor = '0';

  /** @param onQueued - called with the message of a key's holder, if another call finds that it is still queued */
  constructor(redis: RedisPort, settings: PlaceSettings, onQueued?: OnQueued) {
    const { keys } = settings;
    const chunked = <Call, Result>(script: ChunkScript<Call, Result>): ((call: Call) => Promise<Result>) => {
      const chunker = new Chunker<Call, Result>({
        maxItems: MAX_CHUNK,
        run: (calls) => script.run(redis, keys, calls),
      });
      return (call) => chunker.add(call);
    };
    this.#redis = redis;
    this.#keys = keys;
    this.#places = new Places(redis, settings);
    this.#enter = chunked(ENTER_UNIQUE);
    this.begin = chunked(BEGIN_UNIQUE);
    this.release = chunked(RELEASE_UNIQUE);
    this.parked = chunked(PARKED_UNIQUE);
    this.#search = new Chunker({ maxItems: 1000, maxInFlight: 1, run: (holders) => this.#exist(holders, onQueued) });
  }

  /** Decides whether a received message runs, waits for its key, or is a duplicate. */
  async enter(call: EnteringCall): Promise<EnterResult> {
    let result = await this.#enter(call);
    while (result.kind === 'search') {
      const searched = { token: result.token, isFound: await this.#search.add(result) };
      result = await this.#enter({ ...call, searched });
    }
    return result;
  }

  /**
   * Makes the messages that wait in Redis for a unique key due immediately.
   *
   * @param joined - a task id. If given, calls that wait for the outcome of a different task are not woken.
   */
  async wake(key: string, joined = ''): Promise<void> {
    let cursor = '0';
    do cursor = await WAKE_UNIQUE.run(this.#redis, this.#keys, key, cursor, joined);
    while (cursor !== '0');
  }

  /**
   * Frees unique keys whose task is neither queued nor running anymore. Otherwise such a key would stay until another
   * call requests it. Scans page by page, and stops at the first page with nothing to free.
   */
  async sweep(isUnsure: boolean): Promise<void> {
    for (let deleted = 1; deleted > 0;) {
      const page = await SWEEP_UNIQUE.run(this.#redis, this.#keys, this.#sweepCursor, isUnsure, []);
      const { unseen } = page;
      const counts =
        unseen.length === 0 ? null : await this.#places.count([...new Set(unseen.map(({ queue }) => queue))]);
      // `unseen` are calls that have a unique key but whose message is not in `unacked`: it is either queued or lost.
      // Searching a long queue is slow and would most likely find it. So search only if the queue is empty, or if the
      // call is over a day old. The queue is '' in the first form of a holder record, so only their age counts.
      const toSearch = unseen.filter(({ queue, isOld }) => isOld || (queue !== '' && counts?.get(queue)?.queued === 0));
      const exist = await this.#exist(toSearch);
      const missing = toSearch.filter((_, i) => exist[i] === false);
      deleted = page.deleted;
      if (missing.length > 0)
        deleted += (await SWEEP_UNIQUE.run(this.#redis, this.#keys, this.#sweepCursor, isUnsure, missing)).deleted;
      this.#sweepCursor = page.cursor;
    }
  }

  async #exist(holders: readonly UnseenHolder[], onQueued?: OnQueued): Promise<boolean[]> {
    let missing = holders;
    const queues = [...new Set(holders.map(({ queue }) => queue))];
    // The search is not atomic, so it can miss a message that moves from `unacked` back to its queue meanwhile. A
    // message therefore counts as gone only after two searches.
    for (let round = 0; round < 2 && missing.length > 0; round += 1) {
      const ids = missing.map(({ id }) => id);
      const { found } = await this.#places.find(ids, { queues, places: LIVE_PLACES });
      for (const message of found)
        if (message.place === 'queued')
          await onQueued?.({ ...message, task: String(message.envelope.headers['task']) });
      const names = new Set(found.map(identityOf));
      missing = missing.filter(({ id, token }) => !names.has(id) && !names.has(token));
    }
    const gone = new Set(missing);
    return holders.map((holder) => !gone.has(holder));
  }
}

/**
 * Returns the task id of a message. A debounced call has the id of the call that it has replaced, but not its key. So
 * for such a message, returns the token that its holder record would have (`token_of` in lua/holder-liveness.lua).
 */
function identityOf({ taskId, envelope }: Found): string | null {
  return debounceNameOf(envelope) === null ? taskId : `${String(envelope.properties['delivery_tag'])} ${taskId}`;
}

/**
 * Returns the unique key of a postponed message, and the id of the task that it waits for: the one that it has joined,
 * or else the one that holds the key. Returns null if the message waits for neither.
 */
export function blockerOf(
  redis: RedisPort,
  keys: BrokerKeys,
  message: { readonly taskId: string | null; readonly field: string },
): Promise<{ readonly key: string; readonly isJoined: boolean; readonly holder: string | null } | null> {
  return UNIQUE_BLOCKER.run(redis, keys, message.taskId ?? '', message.field);
}

/**
 * Returns the held keys, grouped by task under names such as `unique/imports.run`. Each group maps the value of `by`
 * (or `*` without that option) to the holder's task id.
 */
export async function takenKeys(
  redis: RedisPort,
  keys: BrokerKeys,
): Promise<Readonly<Record<string, { readonly taken: Readonly<Record<string, string>> }>>> {
  const byTask = new Map<string, [string, string][]>();
  for (const { key, id } of await UNIQUE_HOLDERS.run(redis, keys, MAX_SHOWN)) {
    const [, task = '', value = '*'] = /^([^:]*):?(.+)?$/su.exec(key) ?? [];
    const name = `unique/${decodeURIComponent(task)}`;
    byTask.set(name, [...(byTask.get(name) ?? []), [value, id]]);
  }
  return Object.fromEntries([...byTask].map(([name, taken]) => [name, { taken: Object.fromEntries(taken) }]));
}
