/**
 * The keys of the option `unique`, for workers. docs/write/unique.md states the rule, and lua/unique-enter.lua applies it.
 *
 * A key is not a lock. Its holder has it only while the holder's message is in some place, or its run goes on. So a message
 * that was purged, or that a Python worker has run, blocks nothing. A search that wrongly misses a message does no harm either:
 * the next call takes the key, and the overlooked call finds it taken when it arrives.
 */
import type { BrokerKeys } from '../../broker/base/keys.ts';
import type { Place, PlaceSettings } from '../../broker/places/place.ts';
import { Places } from '../../broker/places/places.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { Batcher } from '../../util/async/batcher.ts';
import { BEGIN_UNIQUE, ENTER_UNIQUE, PARKED_UNIQUE, RELEASE_UNIQUE } from './scripts.ts';
import { SWEEP_UNIQUE, UNIQUE_BLOCKER, UNIQUE_HOLDERS, WAKE_UNIQUE } from './scripts.ts';
import type { BatchScript, EnteringCall, Entrance, UnseenHolder } from './scripts.ts';

const MAX_BATCH = 100;
/** About how many keys `inspect limits` shows. */
const MOST_SHOWN = 200;
const LIVE_PLACES: readonly Place[] = ['queued', 'arriving', 'held', 'parked', 'limited'];

export class Uniques {
  /** A holder starts. */
  readonly begin;
  /** A message ends. Resolves to whether waiters should be woken. */
  readonly release;
  /** Must follow the parking of a waiter. Resolves to whether the message is due already. */
  readonly parked;
  readonly #enter;
  /** Resolves to whether the holder's message exists. Calls that ask at the same time share one search. */
  readonly #search: Batcher<UnseenHolder, boolean>;
  readonly #redis: RedisPort;
  readonly #keys: BrokerKeys;
  readonly #places: Places;
  #sweepCursor = '0';

  constructor(redis: RedisPort, settings: PlaceSettings) {
    const { keys } = settings;
    const batched = <Call, Answer>(script: BatchScript<Call, Answer>): ((call: Call) => Promise<Answer>) => {
      const batcher = new Batcher<Call, Answer>({
        maxItems: MAX_BATCH,
        run: (calls) => script.run(redis, keys, calls),
      });
      return (call) => batcher.add(call);
    };
    this.#redis = redis;
    this.#keys = keys;
    this.#places = new Places(redis, settings);
    this.#enter = batched(ENTER_UNIQUE);
    this.begin = batched(BEGIN_UNIQUE);
    this.release = batched(RELEASE_UNIQUE);
    this.parked = batched(PARKED_UNIQUE);
    this.#search = new Batcher({ maxItems: 1000, maxInFlight: 1, run: (holders) => this.#exist(holders) });
  }

  /** Decides what becomes of a message that a worker has received. */
  async enter(call: EnteringCall): Promise<Entrance> {
    let answer = await this.#enter(call);
    while (answer.kind === 'search') {
      const searched = { token: answer.token, isFound: await this.#search.add(answer) };
      answer = await this.#enter({ ...call, searched });
    }
    return answer;
  }

  /** Makes the waiters of a key due. @param joined - leaves those that have joined another task than this one */
  async wake(key: string, joined = ''): Promise<void> {
    let cursor = '0';
    do cursor = await WAKE_UNIQUE.run(this.#redis, this.#keys, key, cursor, joined);
    while (cursor !== '0');
  }

  /** Deletes holders that are gone and whose keys no call asks for. Goes on to the next page while it finds some. */
  async sweep(isUnsure: boolean): Promise<void> {
    for (let deleted = 1; deleted > 0;) {
      const page = await SWEEP_UNIQUE.run(this.#redis, this.#keys, this.#sweepCursor, isUnsure, []);
      const { unseen } = page;
      const counts =
        unseen.length === 0 ? null : await this.#places.count([...new Set(unseen.map(({ queue }) => queue))]);
      // While a queue has messages its holders are most likely among them, and a search would be long. Holders of earlier
      // releases name no queue.
      const doubtful = unseen.filter(({ queue, isOld }) => isOld || (queue !== '' && counts?.get(queue)?.queued === 0));
      const exist = await this.#exist(doubtful);
      const missing = doubtful.filter((_, i) => exist[i] === false);
      deleted = page.deleted;
      if (missing.length > 0)
        deleted += (await SWEEP_UNIQUE.run(this.#redis, this.#keys, this.#sweepCursor, isUnsure, missing)).deleted;
      this.#sweepCursor = page.cursor;
    }
  }

  async #exist(holders: readonly UnseenHolder[]): Promise<boolean[]> {
    const missing = new Set(holders.map(({ id }) => id));
    const queues = [...new Set(holders.map(({ queue }) => queue))];
    // Twice, because a search can miss a message that goes back to its list meanwhile.
    for (let round = 0; round < 2 && missing.size > 0; round += 1) {
      const { found } = await this.#places.find(missing, { queues, places: LIVE_PLACES });
      for (const { taskId } of found) missing.delete(taskId ?? '');
    }
    return holders.map(({ id }) => !missing.has(id));
  }
}

/** The key that a parked message waits for, and the task that it waits for. Null if the message waits for no key. */
export function blockerOf(
  redis: RedisPort,
  keys: BrokerKeys,
  message: { readonly taskId: string | null; readonly field: string },
): Promise<{ readonly key: string; readonly holder: string | null } | null> {
  return UNIQUE_BLOCKER.run(redis, keys, message.taskId ?? '', message.field);
}

/** For each task, as `unique/imports.run`: the ids of the holders by the value of `by`, or by `*` without that option. */
export async function takenKeys(
  redis: RedisPort,
  keys: BrokerKeys,
): Promise<Readonly<Record<string, { readonly taken: Readonly<Record<string, string>> }>>> {
  const byTask = new Map<string, [string, string][]>();
  for (const { key, id } of await UNIQUE_HOLDERS.run(redis, keys, MOST_SHOWN)) {
    const [, task = '', value = '*'] = /^([^:]*):?(.+)?$/su.exec(key) ?? [];
    const name = `unique/${decodeURIComponent(task)}`;
    byTask.set(name, [...(byTask.get(name) ?? []), [value, id]]);
  }
  return Object.fromEntries([...byTask].map(([name, taken]) => [name, { taken: Object.fromEntries(taken) }]));
}
