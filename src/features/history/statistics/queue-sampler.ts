/**
 * Samples the depth of every queue. In a queue with a backlog it also counts the arrivals, which needs no events from
 * senders or workers (see count-arrivals.lua).
 */
import { countBacklogs } from '../../../broker/places/count.ts';
import type { PlaceSettings } from '../../../broker/places/place.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import { COUNT_ARRIVALS } from '../scripts.ts';
import type { Flow } from './flow.ts';

interface Sample {
  /** On the monotonic clock. */
  readonly atMs: number;
  readonly depth: number;
  /** Absent if the queue was not examined for arrivals. */
  readonly lists?: readonly { readonly length: number; readonly arrived: number; readonly marker: Buffer }[];
}

const QUEUES_PER_CALL = 200;
/** Arrivals are counted in this many queues, the deepest first. */
const MAX_EXAMINED = 50;
/** After finding a message that is too large to be a marker, a queue is not examined for this long. */
const LARGE_MESSAGE_PAUSE_MS = 300_000;

export class QueueSampler {
  readonly #redis: RedisPort;
  readonly #settings: PlaceSettings;
  #last: ReadonlyMap<string, Sample> = new Map();
  #started = new Map<string, number>();
  readonly #pausedUntil = new Map<string, number>();

  constructor(redis: RedisPort, settings: PlaceSettings) {
    this.#redis = redis;
    this.#settings = settings;
  }

  /** Notes that a worker has reported the start of a task from this queue. */
  countStart(queue: string): void {
    this.#started.set(queue, (this.#started.get(queue) ?? 0) + 1);
  }

  /** Returns what has happened in each queue since the last call. Queues that are in use are sampled even if unlisted. */
  async sample(listed: readonly string[]): Promise<Map<string, Flow>> {
    const [started, before] = [this.#started, this.#last];
    this.#started = new Map();
    const inUse = [...before].flatMap(([queue, { depth }]) => (depth > 0 ? [queue] : []));
    // If this call fails, the starts of its interval are lost, so the next call must not span that interval.
    this.#last = new Map();
    const samples = await this.#read([...new Set([...listed, ...started.keys(), ...inUse])], before);
    this.#last = samples;
    return new Map(
      [...samples].map(([queue, sample]) => [queue, flowBetween(before.get(queue), sample, started.get(queue) ?? 0)]),
    );
  }

  async #read(queues: readonly string[], before: ReadonlyMap<string, Sample>): Promise<Map<string, Sample>> {
    const samples = new Map<string, Sample>();
    // The lengths of these queues' lists are not their depths.
    const withEarly = new Set<string>();
    for (let at = 0; at < queues.length; at += QUEUES_PER_CALL) {
      const counts = await countBacklogs(this.#redis, this.#settings, queues.slice(at, at + QUEUES_PER_CALL));
      for (const [queue, { queued, limited, early = 0 }] of counts) {
        samples.set(queue, { atMs: performance.now(), depth: queued + limited });
        if (early > 0) withEarly.add(queue);
      }
    }
    for (const [queue, untilMs] of this.#pausedUntil) if (untilMs < performance.now()) this.#pausedUntil.delete(queue);
    const deepest = [...samples]
      .filter(([queue, { depth }]) => depth > 0 && !this.#pausedUntil.has(queue) && !withEarly.has(queue))
      .sort(([, a], [, b]) => b.depth - a.depth);
    for (const [queue] of deepest.slice(0, MAX_EXAMINED))
      samples.set(queue, await this.#examine(queue, before.get(queue)));
    return samples;
  }

  async #examine(queue: string, before: Sample | undefined): Promise<Sample> {
    const { keys, prioritySteps } = this.#settings;
    const { limited, lists } = await COUNT_ARRIVALS.run(
      this.#redis,
      keys.waiting(queue),
      prioritySteps.map((step, at) => ({ key: keys.list(queue, step), marker: before?.lists?.[at]?.marker })),
    );
    const atMs = performance.now();
    if (lists.some(({ length, marker }) => length > 0 && marker.length === 0))
      this.#pausedUntil.set(queue, atMs + LARGE_MESSAGE_PAUSE_MS);
    return { atMs, depth: lists.reduce((sum, { length }) => sum + length, limited), lists };
  }
}

function flowBetween(before: Sample | undefined, now: Sample, started: number): Flow {
  const { depth } = now;
  const sampledMs = Math.round(now.atMs - (before ?? now).atMs);
  const change = depth - (before ?? now).depth;
  const used = now.lists?.filter(({ length }, at) => length > 0 || before?.lists?.[at]?.length !== 0) ?? [];
  const isCounted = used.length > 0 && used.every(({ arrived }) => arrived >= 0);
  const countedIn = used.reduce((sum, { arrived }) => sum + arrived, 0);
  return {
    ...{ depth, maxDepth: depth, sampledMs, change, started: before === undefined ? 0 : started },
    ...(isCounted
      ? { countedMs: sampledMs, countedIn, countedOut: countedIn - change }
      : { countedMs: 0, countedIn: 0, countedOut: 0 }),
  };
}
