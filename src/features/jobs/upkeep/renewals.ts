/**
 * Renews the keys that a job needs but does not own: the results of its children, the failed children that it would
 * resume, and its chords. Celery's workers write them with a TTL at any time, so they cannot be kept like the job's own.
 */
import type { Backend } from '../../../backend/backend.ts';
import type { Config } from '../../../config/config.ts';
import * as reply from '../../../redis/scripting/reply.ts';
import { defineScript } from '../../../redis/scripting/script.ts';
import { isObjectNotArray } from '../../../util/values/objects.ts';
import { neededCalls } from '../store/access/children.ts';
import { latestJob } from '../store/resumes/current-job.ts';
import type { MessageRecord } from '../store/format/record.ts';
import type { JobStore, StoredJob } from '../store/access/store.ts';

interface Ports {
  readonly backend: Backend;
  readonly config: Config;
}

const CHUNK = 500;

const RENEW = defineScript({
  file: 'features/jobs/store/lua/renew-keys.lua',
  call: (keys: readonly string[], seconds: number) => ({ keys, args: [seconds] }),
  reply: reply.ignored,
});

/** Collects the keys of several jobs, so that a chord is renewed once for all its members. */
export class Renewals {
  readonly #ports: Ports & { readonly store: JobStore };
  readonly #results = new Set<string>();
  readonly #failedJobs = new Set<string>();
  readonly #chords = new Set<string>();

  constructor(ports: Ports & { readonly store: JobStore }) {
    this.#ports = ports;
  }

  /** Returns false if the job needs no child. */
  async addChildren(id: string): Promise<boolean> {
    const { store } = this.#ports;
    const { open, failed } = await neededCalls(store, id);
    for (const call of open) this.#results.add(call);
    // The job has not seen the outcome of an open call yet. Only a child that has failed has a journal with a TTL.
    const ttls =
      open.length === 0 ? [] : await store.redis.pipeline(open.map((call) => ['TTL', store.keys.results(call)]));
    for (const call of [...failed, ...open.filter((_, i) => Number(ttls[i]) >= 0)]) {
      // A step takes the outcome of a failed child that an operator has resumed.
      const latest = await latestJob(store, call);
      if (latest.id !== call) this.#results.add(latest.id);
      if (latest.record !== null) this.#failedJobs.add(call).add(latest.id);
    }
    return open.length + failed.length > 0;
  }

  async addChords({ id, record }: StoredJob): Promise<void> {
    const { store } = this.#ports;
    let chords = record?.chords;
    if (chords == null) {
      // The message may be large, so it is read only once.
      const message = await store.messageIfValid(id);
      if (message === null) return;
      chords = JSON.stringify(chordsOf(message));
      await store.setRecord(id, { chords });
    }
    for (const groupId of JSON.parse(chords) as string[]) this.#chords.add(groupId);
  }

  async renew(): Promise<void> {
    const { backend, config, store } = this.#ports;
    const { keys } = store;
    await renewChords(this.#ports, [...this.#chords]);
    for (const groupId of this.#chords) for (const id of await savedMembers(backend, groupId)) this.#results.add(id);
    await renew(backend, [...this.#results].map(backend.metas.key), config.resultExpires);
    const keysOf = (id: string): string[] => [keys.record(id), keys.meta(id), keys.checkpoint(id), keys.results(id)];
    await renew(backend, [...this.#failedJobs].flatMap(keysOf), keys.settings.metaSeconds);
  }
}

/** Returns the group ids of the chords that wait for a task: its own, and those around its chain and its chord's body. */
export function chordsOf({ groupId, chord, chain }: Pick<MessageRecord, 'groupId' | 'chord' | 'chain'>): string[] {
  const within = (value: unknown): string[] => {
    if (!Array.isArray(value) && !isObjectNotArray(value)) return [];
    return Object.entries(value).flatMap(([name, each]) => {
      if (name === 'group_id' && typeof each === 'string' && each !== '') return [each];
      return name === 'args' ? [] : within(each);
    });
  };
  return [...new Set([...(groupId !== null && chord != null ? [groupId] : []), ...within([chord, chain])])];
}

/** Returns the ids in a chord's saved header. The body of one with nested groups gets the results under those ids. */
export async function savedMembers({ groups }: Backend, groupId: string): Promise<string[]> {
  const header = await groups.restore(groupId).catch(() => null);
  return [header].flat(Infinity).filter((id): id is string => typeof id === 'string' && id !== '');
}

/** Returns the lifetime of a chord in seconds, or null if it needs no renewal. */
export function chordSeconds({ backend, config }: Ports): number | null {
  return backend.chords.keysOf === undefined ? null : (config.resultChordExpires ?? config.resultExpires) || null;
}

export function renewChords(ports: Ports, groupIds: readonly string[]): Promise<void> {
  const { backend } = ports;
  const keys = groupIds.flatMap((groupId) => backend.chords.keysOf?.(groupId) ?? []);
  return renew(backend, keys, chordSeconds(ports));
}

async function renew({ redis }: Backend, keys: readonly string[], seconds: number | null): Promise<void> {
  if (redis === null || !seconds) return;
  for (let from = 0; from < keys.length; from += CHUNK)
    await RENEW.run(redis, keys.slice(from, from + CHUNK), Math.ceil(seconds));
}
