/**
 * Tracks the live workers, their registered tasks and their queues. celeriac workers are detected by their leases in
 * Redis and Python workers by their heartbeats, both of which continue while a worker is too busy to reply to remote
 * control. Tasks and queues are fetched with `inspect` and cached.
 */
import { backlogOwner } from '../../broker/base/keys.ts';
import { brokerSettings } from '../../broker/base/settings.ts';
import type { Celeriac } from '../../client/app.ts';
import type { EventReceiver } from '../../events/receiver.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { nearestName } from '../../util/values/nearest.ts';
import { knownForAMoment, within } from './coalesced-inspect.ts';

/**
 * A worker with no heartbeat for this long counts as offline. It is generous because Python's solo pool sends none
 * during a task.
 */
const SILENT_SECONDS = 60;
const ASK_SECONDS = 0.8;
/**
 * Overall timeout of a broadcast to all workers. It is long because a broadcast takes ten Redis round trips, possibly
 * on a slow link.
 */
const PATIENCE_MS = 30_000;
/** Age at which the cached tasks and queues are refreshed the next time they are needed. */
const FRESH_MS = 10_000;

interface Learned {
  readonly tasks: ReadonlySet<string>;
  readonly queues: ReadonlySet<string>;
}

export class Workers {
  readonly #app: Celeriac;
  readonly #broker: RedisPort;
  #receiver: EventReceiver | undefined;
  /** Time of the last heartbeat by node name, in Unix seconds. */
  readonly #heard = new Map<string, number>();
  /** Registered tasks and consumed queues by node name. */
  readonly #learned = new Map<string, Learned>();
  #askedAt = -Infinity;
  #isStopping = false;
  /** Returns the node names of all live workers, including Python workers. */
  readonly names: () => Promise<readonly string[]>;
  readonly #ask: () => Promise<void>;

  constructor(app: Celeriac, broker: RedisPort) {
    this.#app = app;
    this.#broker = broker;
    this.names = knownForAMoment(() => this.#find());
    this.#ask = knownForAMoment(() => this.#learn());
  }

  /** Listens for worker heartbeats until `stop` is called. */
  start(): void {
    const hear = ({ hostname, local_received: at }: { readonly hostname: string; readonly local_received: number }) =>
      void this.#heard.set(hostname, at);
    const renew = (event: Parameters<typeof hear>[0]) => {
      // A worker that restarted under the same name may have different tasks, so drop its cache entry.
      this.#learned.delete(event.hostname);
      hear(event);
    };
    const forget = ({ hostname }: { readonly hostname: string }) => {
      this.#learned.delete(hostname);
      this.#heard.delete(hostname);
    };
    this.#receiver = this.#app.events.receiver(
      { 'worker-online': renew, 'worker-heartbeat': hear, 'worker-offline': forget },
      { routingKey: 'worker.#' },
    );
    this.#receiver.start().catch((error: unknown) => {
      // `stop` may be called before Redis has replied, and the resulting error is expected.
      if (!this.#isStopping) this.#app.logger.warn('Cannot subscribe to worker heartbeats', { error });
    });
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#receiver?.stop();
  }

  /** Returns the names of the tasks that are registered on any worker. */
  async tasks(): Promise<readonly string[]> {
    await this.#ask();
    return [...new Set([...this.#learned.values()].flatMap(({ tasks }) => [...tasks]))];
  }

  /** Returns the queues that any celeriac or Python worker consumes. */
  async queues(): Promise<ReadonlySet<string>> {
    await this.#ask();
    return this.#learnedQueues();
  }

  /**
   * Like `queues`, but if every live worker is already cached, returns the cached queues and refreshes them in the
   * background.
   */
  async latelyKnownQueues(): Promise<ReadonlySet<string>> {
    const asked = this.#ask();
    asked.catch(() => undefined);
    const there = await this.#there();
    if (there.length === 0 || there.some((name) => !this.#learned.has(name))) await asked;
    return this.#learnedQueues();
  }

  #learnedQueues(): ReadonlySet<string> {
    return new Set([...this.#learned.values()].flatMap(({ queues }) => [...queues]));
  }

  /**
   * Returns a warning if no live worker can run this task. Returns null if a worker has registered the task, or if some
   * worker has not replied and might have it.
   */
  async doubtsOf(task: string): Promise<string | null> {
    const isKnown = (): boolean => [...this.#learned.values()].some(({ tasks }) => tasks.has(task));
    if (isKnown()) {
      if (performance.now() - this.#askedAt > FRESH_MS) this.#ask().catch(() => undefined);
      return null;
    }
    await this.#ask();
    if (isKnown()) return null;
    // Read the live workers again without the cache, because a worker that has just started has not been inspected yet.
    const there = await this.#there();
    const living = there.length > 0 ? there : await this.names();
    if (living.length === 0) return `no worker is online to run ${task}`;
    if (living.some((name) => !this.#learned.has(name))) return null;
    const nearest = nearestName(task, await this.tasks());
    return `no running worker knows the task ${task}${nearest === null ? '' : `; did you mean ${nearest}?`}`;
  }

  async #there(): Promise<readonly string[]> {
    const oldest = Date.now() / 1000 - SILENT_SECONDS;
    for (const [name, at] of this.#heard) if (at < oldest) this.#heard.delete(name);
    return [...new Set([...this.#heard.keys(), ...(await this.#leased())])].sort();
  }

  async #find(): Promise<readonly string[]> {
    const found = await this.#there();
    if (found.length > 0) return found;
    // Fall back to a ping, which finds workers that have heartbeats disabled or have not sent one since we started
    // listening.
    const answers = await within(PATIENCE_MS, this.#app.control.ping({ timeout: ASK_SECONDS }));
    return answers.flatMap((answer) => (isObjectNotArray(answer) ? Object.keys(answer) : [])).sort();
  }

  async #leased(): Promise<readonly string[]> {
    const { keys } = brokerSettings(this.#app.config, 'read');
    const [time, members] = await this.#broker.pipeline([['TIME'], ['ZRANGE', keys.members, 0, -1, 'WITHSCORES']]);
    if (!Array.isArray(time) || !Array.isArray(members)) return [];
    const living = members.filter((_, i) => i % 2 === 0 && Number(members[i + 1]) > Number(time[0])).map(String);
    const names = await this.#broker.pipeline(living.map((id) => ['HGET', keys.member(id), 'node'] as const));
    return names.filter((name) => typeof name === 'string');
  }

  async #learn(): Promise<void> {
    const inspect = this.#app.control.inspect({ timeout: ASK_SECONDS });
    const asked = Promise.all([inspect.registered(), inspect.activeQueues()]);
    const [[registered, consumed], living] = await Promise.all([within(PATIENCE_MS, asked), this.names()]);
    for (const [node, list] of Object.entries(registered ?? {})) {
      if (!Array.isArray(list)) continue;
      // `inspect registered` may append a rate limit to a task name, after a space. Keep only the name.
      const tasks = new Set(list.map((name) => name.split(' ')[0] ?? ''));
      const names = consumed?.[node]?.map(({ name }) => name).filter((name) => backlogOwner(name) === null);
      this.#learned.set(node, { tasks, queues: new Set(names ?? this.#learned.get(node)?.queues) });
    }
    for (const node of this.#learned.keys())
      if (!living.includes(node) && registered?.[node] === undefined) this.#learned.delete(node);
    this.#askedAt = performance.now();
  }
}
