/**
 * Who works, which tasks they know, and from which queues they take. Celeriac's workers are there by their leases, Python's
 * by their heartbeats: both are kept up while a worker is too busy to answer a question. What they know they are asked, and
 * it is remembered.
 */
import { backlogOwner } from '../../broker/base/keys.ts';
import { brokerSettings } from '../../broker/base/settings.ts';
import type { Celeriac } from '../../client/app.ts';
import type { EventReceiver } from '../../events/receiver.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { nearestName } from '../../util/values/nearest.ts';
import { knownForAMoment, within } from './coalesced-inspect.ts';

/** A worker that has told nothing for so long is gone. Python's solo pool is silent while it runs a task. */
const SILENT_SECONDS = 60;
const ASK_SECONDS = 0.8;
/** On a slow line a question to all workers takes ten ways to Redis and back. */
const PATIENCE_MS = 30_000;
/** What workers know is asked anew after so long, while somebody wants to know. */
const FRESH_MS = 10_000;

interface Learned {
  readonly tasks: ReadonlySet<string>;
  readonly queues: ReadonlySet<string>;
}

export class Workers {
  readonly #app: Celeriac;
  readonly #broker: RedisPort;
  #receiver: EventReceiver | undefined;
  /** When each node was last heard of, Unix seconds. */
  readonly #heard = new Map<string, number>();
  /** By node. */
  readonly #learned = new Map<string, Learned>();
  #askedAt = -Infinity;
  #isStopping = false;
  /** Names of the nodes that are there, Python's too. */
  readonly names: () => Promise<readonly string[]>;
  readonly #ask: () => Promise<void>;

  constructor(app: Celeriac, broker: RedisPort) {
    this.#app = app;
    this.#broker = broker;
    this.names = knownForAMoment(() => this.#find());
    this.#ask = knownForAMoment(() => this.#learn());
  }

  /** Listens to heartbeats, until `stop`. */
  start(): void {
    const hear = ({ hostname, local_received: at }: { readonly hostname: string; readonly local_received: number }) =>
      void this.#heard.set(hostname, at);
    const renew = (event: Parameters<typeof hear>[0]) => {
      // One that started anew under its old name may know other tasks.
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
      // A stop may come before Redis has answered.
      if (!this.#isStopping) this.#app.logger.warn('Heartbeats of workers cannot be heard', { error });
    });
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#receiver?.stop();
  }

  /** Tasks that workers know. */
  async tasks(): Promise<readonly string[]> {
    await this.#ask();
    return [...new Set([...this.#learned.values()].flatMap(({ tasks }) => [...tasks]))];
  }

  /** Queues that workers take from, Python's too. */
  async queues(): Promise<ReadonlySet<string>> {
    await this.#ask();
    return this.#learnedQueues();
  }

  /** The same, at once where all that are there have told before: they are asked anew for the next time. */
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

  /** What is wrong with a job of this task; null where a living worker knows the task, or is too busy to tell. */
  async doubtsOf(task: string): Promise<string | null> {
    const isKnown = (): boolean => [...this.#learned.values()].some(({ tasks }) => tasks.has(task));
    if (isKnown()) {
      if (performance.now() - this.#askedAt > FRESH_MS) this.#ask().catch(() => undefined);
      return null;
    }
    await this.#ask();
    if (isKnown()) return null;
    // As they are now: what one knows that has only just started, nobody has asked yet.
    const there = await this.#there();
    const living = there.length > 0 ? there : await this.names();
    if (living.length === 0) return `no worker is there to run ${task}`;
    if (living.some((name) => !this.#learned.has(name))) return null;
    const nearest = nearestName(task, await this.tasks());
    return `no living worker knows the task ${task}${nearest === null ? '' : `; did you mean ${nearest}?`}`;
  }

  async #there(): Promise<readonly string[]> {
    const oldest = Date.now() / 1000 - SILENT_SECONDS;
    for (const [name, at] of this.#heard) if (at < oldest) this.#heard.delete(name);
    return [...new Set([...this.#heard.keys(), ...(await this.#leased())])].sort();
  }

  async #find(): Promise<readonly string[]> {
    const found = await this.#there();
    if (found.length > 0) return found;
    // One that sends no heartbeats, or has not yet since we listen.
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
      // With a rate limit after the name, where there is one.
      const tasks = new Set(list.map((name) => name.split(' ')[0] ?? ''));
      const names = consumed?.[node]?.map(({ name }) => name).filter((name) => backlogOwner(name) === null);
      this.#learned.set(node, { tasks, queues: new Set(names ?? this.#learned.get(node)?.queues) });
    }
    for (const node of this.#learned.keys())
      if (!living.includes(node) && registered?.[node] === undefined) this.#learned.delete(node);
    this.#askedAt = performance.now();
  }
}
