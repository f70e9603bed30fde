/**
 * A worker with celery-node's API: call `register`, then `start`. Counterpart: app/worker.js of celery-node 0.5.9.
 *
 * As in celery-node, a handler receives the positional arguments, followed by one object with the keyword arguments
 * (empty if there are none).
 */
import { hostname } from 'node:os';
import type { Settings } from '../config/config.ts';
import { IllegalStateError } from '../errors.ts';
import { forwarded } from '../protocol/forwarding.ts';
import { anonNodename } from '../protocol/nodename.ts';
import { sleep } from '../util/async/sleep.ts';
import { Worker as Engine } from '../app/worker.ts';
import { Base } from './base.ts';
import { fromPlainJson, toPlainJson } from './plain-json.ts';

/** The function that runs a task. Its return value, or the value of its promise, is the task's result. */
// oxlint-disable-next-line typescript/no-explicit-any -- as celery-node takes it: any function
export type Handler = (...args: any[]) => unknown;

/** Default number of concurrent tasks; `workerConcurrency` overrides it. celery-node has no such limit. */
const CONCURRENCY = 100;
const POLL_INTERVAL_MS = 5;

let started = 0;

/** Runs the tasks of one queue in this process. `createWorker` returns it. */
export class Worker extends Base {
  readonly #handlers = new Map<string, Handler>();
  #engine: Engine | undefined;
  #stopped: (() => void) | undefined;
  #running: Promise<void> | undefined;

  constructor(broker: string, backend: string, queue: string, settings: Settings) {
    super(broker, backend, queue, settings, 'info');
  }

  /** @throws Error if the handler is missing, the name is already registered, or the worker has started. */
  register(name: string, handler: Handler): void {
    if (typeof handler !== 'function') throw new Error('Undefined handler');
    if (this.#handlers.has(name)) throw new Error('Handler is already set');
    if (this.#running !== undefined) throw new IllegalStateError(`register "${name}" before the worker is started`);
    this.#handlers.set(name, handler);
  }

  /**
   * Starts consuming tasks. As in celery-node, the promise resolves only after `stop`, so it is rarely awaited. It
   * rejects if the worker cannot start, whereas celery-node logs the error and waits forever.
   */
  start(): Promise<void> {
    this.#running ??= this.#run();
    return this.#running;
  }

  /**
   * Resolves when the currently running tasks have finished and their results are stored. Does not wait for tasks that
   * start later.
   */
  async whenCurrentJobsFinished(): Promise<void> {
    const active = this.#engine?.state.active;
    if (active === undefined) return;
    const current = [...active];
    while (current.some((request) => active.has(request))) await sleep(POLL_INTERVAL_MS);
  }

  /** Stops consuming, waits for running tasks, requeues prefetched tasks, and disconnects. Idempotent. */
  async stop(): Promise<void> {
    await this.#engine?.stop('warm');
    await super.disconnect();
    this.#stopped?.();
  }

  override disconnect(): Promise<void> {
    return this.stop();
  }

  async #run(): Promise<void> {
    const { app, conf } = this;
    const { config } = app;
    for (const [name, handler] of this.#handlers) {
      app.task(name, { bind: true, params: ['*args', '**kwargs'] }, async ({ request }) => {
        // The task's own parameters have UUIDs and dates as strings, without their types.
        const call = [...forwarded(request.args), forwarded(request.kwargs)];
        return toPlainJson(await handler(...fromPlainJson(call, config.taskSerializer)), config.resultSerializer);
      });
    }
    started += 1;
    const node = anonNodename(process.pid, hostname(), started === 1 ? 'celery-node-' : `celery-node-${started}-`);
    const engine = new Engine(app, {
      nodename: node,
      pool: 'async',
      concurrency: config.workerConcurrency ?? CONCURRENCY,
      queues: app.queues.select({ include: [conf.CELERY_QUEUE], nodename: node }),
      prefetchMultiplier: config.workerPrefetchMultiplier,
    });
    this.#engine = engine;
    const stopped = new Promise<void>((resolve) => {
      this.#stopped = resolve;
    });
    await engine.start();
    app.logger.info(`${node} ready.`);
    await stopped;
  }
}
