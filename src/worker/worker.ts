/**
 * The worker: an ordered list of parts, started forwards and stopped backwards. Counterpart: celery/worker/worker.py
 * WorkController and its consumer's bootsteps, 5.6.3.
 *
 *   new -start()-> starting -it consumes-> running
 *
 *   running  -stop('warm')-> finishing -all has ended-----> stopped
 *            -stop('soft')-> finishing -all ended, or time-> stopped    worker_soft_shutdown_timeout
 *            -stop('cold')-------------------------------> stopped
 *   finishing -stop('cold')------------------------------> stopped      also after stop('soft'), before its time is over
 *   new, starting -stop()--------------------------------> stopped      start() settles then, and begins nothing more
 *
 * Whatever waits for a slot or its rate is put back at once. What still runs when it ends cold is told so by its signal, its
 * outcome is ignored, and where it acknowledges late its message is put back.
 */
import type { Backend } from '../backend/backend.ts';
import { openBackend } from '../backend/open.ts';
import { explainRefusal } from '../broker/base/error-hints.ts';
import type { Celeriac } from '../client/app.ts';
import type { Config } from '../config/config.ts';
import { WorkerShutdownError } from '../errors.ts';
import type { Logger } from '../log.ts';
import { deferred } from '../util/async/deferred.ts';
import { Releasers } from '../util/async/cleanup-stack.ts';
import { onUnheardTrouble } from '../redis/base/background-errors.ts';
import { sleep } from '../util/async/sleep.ts';
import { AwayWatch } from './shutdown-guard.ts';
import { type Autoscaler } from './pool/base/autoscale.ts';
import { sayCannotStart } from './broker-loss.ts';
import type { Cluster } from './peer-services.ts';
import { announceHeartbeat, announceLife, announceSetup, announceShuttingDown } from './reporting/worker-signals.ts';
import { type RateLimits } from './gates/rate-limits.ts';
import { workerFigures, type WorkerFigures } from './metrics/snapshot.ts';
import { QueueWatch, type QueueFigures } from './metrics/queue-watch.ts';
import { type WorkerState } from './request/state.ts';
import type { WorkerOptions } from './options.ts';
import { Parts } from './parts.ts';

export type { WorkerOptions };

/** How long a stop waits for an unreachable Redis. It waits without a limit only for the results of tasks. */
const AWAY_PATIENCE_MS = 5000;
/** How long a request for metrics waits for Redis. */
const QUEUE_PATIENCE_MS = 1000;

/** Warm waits for running tasks, soft for at most `worker_soft_shutdown_timeout`, cold not at all. */
export type StopMode = 'warm' | 'soft' | 'cold';

export class Worker {
  readonly nodename: string;
  readonly state: WorkerState;
  /** What remote control changes at run time. */
  readonly rateLimits: RateLimits;
  /** Undefined where the pool's size is fixed. */
  readonly autoscaler: Autoscaler | undefined;
  readonly #app: Celeriac;
  readonly #options: WorkerOptions;
  readonly #config: Config;
  readonly #logger: Logger;
  readonly #parts: Parts;
  readonly #releasers = new Releasers();
  readonly #leaving = new AbortController();
  /** `#leaving` as a promise, to race against steps that a stop does not wait for. */
  readonly #left = deferred<unknown>();
  /** The steps of the start that write to Redis; undefined before them. */
  #joining: Promise<void> | undefined;
  #stopping: Promise<void> | undefined;
  #hasStarted = false;
  #queueWatch: QueueWatch | undefined;
  readonly #failure = deferred<Error>();
  /** Resolved when a stop must no longer wait for tasks: it is cold, or a soft one has timed out. */
  readonly #hurry = deferred<unknown>();

  constructor(app: Celeriac, options: WorkerOptions) {
    this.#app = app;
    this.#options = options;
    this.#config = app.config;
    this.#logger = app.logger;
    this.nodename = options.nodename;
    this.#parts = new Parts(app, options, {
      isStopping: () => this.isStopping,
      prepare: () => this.#prepare(),
      beforeHeartbeat: () => announceHeartbeat(this, this.#logger),
      shutdownRequested: (reason) => this.#shutdownRequested(reason),
      gaveUp: (error) => this.#failure.resolve(error),
    });
    ({ state: this.state, rateLimits: this.rateLimits, autoscaler: this.autoscaler } = this.#parts);
  }

  /** Settles when a worker that runs can't go on: the connection to the broker was given up. The process should end. */
  get failure(): Promise<Error> {
    return this.#failure.promise;
  }

  get isStopping(): boolean {
    return this.#stopping !== undefined;
  }

  /** Whether the worker takes messages: it has started, is not stopping, and is connected to the broker. */
  get isConsuming(): boolean {
    return this.#hasStarted && !this.isStopping && this.#parts.channel.isConsuming;
  }

  /** Set after the start if the broker's eviction policy can lose messages. */
  get brokerWarning(): string | undefined {
    return this.#parts.channel.warning;
  }

  /** A loop that was blocked for longer ends the worker. */
  get loopBlockLimitSeconds(): number {
    return this.#parts.loopBlockLimitSeconds;
  }

  /** The worker's current state, for metrics and probes. */
  figures(): WorkerFigures {
    return workerFigures({
      isConsuming: this.isConsuming,
      queues: this.#parts.channel.queues,
      state: this.state,
      dispatcher: this.#parts.dispatcher,
      rateLimits: this.rateLimits,
      pool: this.#parts.pool,
      reconnects: this.#parts.channel.reconnects,
      leaseLosses: this.#parts.channel.leaseLosses,
      mayEvict: this.brokerWarning !== undefined,
    });
  }

  /** The lengths of the consumed queues; undefined while Redis is unreachable. */
  async queueFigures(): Promise<ReadonlyMap<string, QueueFigures> | undefined> {
    const { redis, queues } = this.#parts.channel;
    if (!redis.isReady) return undefined;
    const { keys, prioritySteps } = this.#parts.broker;
    this.#queueWatch ??= new QueueWatch({ redis, keys, prioritySteps, instance: () => this.#parts.channel.instance });
    // If the connection breaks meanwhile, this call waits for as long as the outage lasts.
    const figures = this.#queueWatch.look(queues).catch(() => undefined);
    return Promise.race([figures, sleep(QUEUE_PATIENCE_MS).then(() => undefined)]);
  }

  /**
   * Resolves when the worker consumes, or when an earlier `stop` has ended it: see `isStopping`. If the worker cannot start,
   * everything is undone and the promise rejects.
   */
  async start(): Promise<void> {
    try {
      if (!this.isStopping) await this.#start();
    } catch (error) {
      if (this.#stopping !== undefined) return this.#stopping;
      this.#abandon();
      await this.#parts.pool.stop();
      await this.#releasers.release();
      this.#app.outliveWorker();
      throw error;
    }
  }

  /**
   * Idempotent: a second call waits for the first, a harder one cuts the waiting of the first short.
   *
   * @param sig - the process signal that asked for it, for receivers of workerShuttingDown.
   */
  stop(mode: StopMode = 'warm', sig: NodeJS.Signals | null = null): Promise<void> {
    if (mode === 'cold') this.#hurry.resolve(undefined);
    if (mode === 'soft')
      void sleep(this.#config.workerSoftShutdownTimeout * 1000).then(() => this.#hurry.resolve(undefined));
    this.#stopping ??= this.#stop(mode, sig);
    return this.#stopping;
  }

  async #start(): Promise<void> {
    await this.#unlessStopped(this.#app.loadTasks());
    this.#app.outlastOutages();
    this.#releasers.add(onUnheardTrouble((text) => this.#logger.warn(text)));
    await this.#unlessStopped(announceLife('workerInit', this, this.#logger));
    const backend = await this.#openOwnBackend();
    const cluster = this.#parts.open(backend, this.#leaving.signal);
    await this.#unlessStopped(this.#parts.pool.start(() => this.#parts.dispatcher.poolChanged()));
    await this.#unlessStopped(announceSetup(this, this.#config, this.#logger));
    this.#joining = this.#join(cluster);
    await this.#unlessStopped(this.#joining);
    this.autoscaler?.start();
    await this.#unlessStopped(announceLife('workerReady', this, this.#logger));
  }

  /** Runs a step of the start. A stop abandons the step, and no further step follows. */
  async #unlessStopped<T>(step: Promise<T>): Promise<T> {
    // The failure of an abandoned step is ignored.
    step.catch(() => undefined);
    const result = await Promise.race([step, this.#left.promise]);
    if (this.isStopping) throw new WorkerShutdownError();
    return result as T;
  }

  async #openOwnBackend(): Promise<Backend> {
    const opening = openBackend(this.#config, this.#logger, { keepForEver: true, broker: () => this.#app.broker });
    this.#releasers.add(() =>
      opening.then(
        (backend) => backend.close(),
        () => undefined,
      ),
    );
    const backend = await this.#unlessStopped(opening);
    this.#app.adoptBackend(backend);
    return backend;
  }

  async #stop(mode: StopMode, sig: NodeJS.Signals | null): Promise<void> {
    const { background, broker, channel, dispatcher, gates, pool, unfinished } = this.#parts;
    // If the process is killed during the stop, its tasks are not to blame. Not awaited, since Redis may be unreachable.
    channel.noteStop().catch(() => undefined);
    await announceShuttingDown(this, mode === 'warm' ? 'warm' : 'cold', sig, this.#logger);
    this.#leaving.abort();
    this.#left.resolve(undefined);
    const away = new AwayWatch(
      () => channel.redis.isReady,
      AWAY_PATIENCE_MS,
      (error) => {
        const reason = explainRefusal(error, broker.keys);
        this.#logger.warn(
          `What this worker leaves in Redis is recovered by others, since it cannot tidy up: ${reason}`,
        );
      },
    );
    await this.#endJoining(away);
    await away.unless(channel.stopTaking());
    this.autoscaler?.stop();
    const finished = dispatcher.stop().then(() => background.idle());
    await away.unless(unfinished.putBackWaiting());
    if (mode !== 'cold') await Promise.race([finished, this.#hurry.promise]);
    await away.unless(unfinished.endRunning());
    // Messages that were still being decoded when the others were put back.
    await away.unless(unfinished.putBackWaiting());
    await pool.stop();
    await away.unless(this.#parts.cluster?.quiet());
    await away.unless(gates.close());
    await away.unless(this.#parts.cluster?.leave());
    await away.unless(channel.leave());
    const end = away.end();
    if (end === 'away')
      this.#logger.warn('Redis is away: what this worker held is recovered by others, or by the next one that starts');
    if (end !== 'done') this.#abandon();
    await announceLife('workerShutdown', this, this.#logger);
    await this.#releasers.release();
    await this.#app.close();
  }

  async #join(cluster: Cluster): Promise<void> {
    await this.#startChannel();
    this.#hasStarted = true;
    if (!this.isStopping) await cluster.start();
  }

  /** Waits for a running step of the start, so that the stop can remove what that step writes to Redis. */
  async #endJoining(away: AwayWatch): Promise<void> {
    if (!this.#hasStarted) {
      // Stops the step's retries.
      void this.#parts.channel.stopTaking();
      // Nothing has been written, so there is no reason to wait for a connection.
      if (!this.#parts.channel.redis.isReady) this.#abandon();
    }
    // The broker may be reachable and still refuse one more connection.
    await away.unless(Promise.race([this.#joining?.catch(() => undefined), sleep(AWAY_PATIENCE_MS)]));
  }

  /** Ends at once. Other workers recover what is left in Redis. */
  #abandon(): void {
    this.#parts.channel.destroy();
    this.#parts.gates.destroy();
    this.#parts.cluster?.destroy();
    this.#parts.cluster = undefined;
  }

  async #startChannel(): Promise<void> {
    for (const warning of this.#parts.broker.target.warnings) this.#logger.warn(warning);
    try {
      await this.#parts.channel.start();
    } catch (error) {
      if (!this.isStopping) sayCannotStart(error, this.#parts.broker.connection, this.#config, this.#logger);
      throw error;
    }
  }

  /** Before the first message is taken; a worker that stops takes none. */
  async #prepare(): Promise<void> {
    // For retries and the next tasks of a canvas. Opened now, since Redis may refuse new connections by then.
    if (!this.isStopping) this.#app.broker.connect().catch(() => undefined);
    if (!this.isStopping) await this.#parts.cluster?.prepare();
    if (!this.isStopping)
      await this.#parts.channel.patiently('Declaring limits', () => this.#parts.gates.openIfNeeded());
    if (!this.isStopping)
      await this.#parts.channel.patiently('Reading the paused queues', () => this.#parts.pauses.read());
    if (this.isStopping) throw new WorkerShutdownError();
  }

  #shutdownRequested(reason: string): void {
    const { onShutdownRequest } = this.#options;
    this.#logger.warn(reason);
    if (onShutdownRequest !== undefined) onShutdownRequest();
    // Not awaited: the stop waits for the command that asked for it.
    else this.stop('warm').catch((error: unknown) => this.#logger.critical('The worker could not stop', { error }));
  }
}
