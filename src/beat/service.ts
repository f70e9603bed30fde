/**
 * The beat service, which calls its scheduler's `tick()` in a loop until it is stopped. Counterpart: Service of
 * celery/beat.py, 5.6.3.
 *
 *   new -run()-> ticking -stop()-> stopped
 */
import type { CoreApp } from '../client/app.ts';
import { sentences } from '../log.ts';
import { signals } from '../signals/signals.ts';
import { sleep } from '../util/async/sleep.ts';
import { BeatRemoteControl, type BeatHealth } from './remote-control.ts';
import { startReporting } from './reports.ts';
import type { Scheduler } from './scheduler.ts';
import { oldZoneDataWarning } from './schedules/zone-warnings.ts';
import { setTimeout } from '../util/async/timers.ts';

export interface BeatOptions {
  /** True if beat runs inside a worker process. @defaultValue false */
  readonly isEmbedded?: boolean;
  /** The node name under which beat replies to `celery inspect ping`. @defaultValue none, so beat does not reply */
  readonly nodename?: string | undefined;
  /** How long `stop()` waits for a pending send while the broker is unavailable. @defaultValue 5,000 */
  readonly stopTimeoutMs?: number;
}

export class Beat {
  /** The name of the scheduler, as accepted by the `-S` option. */
  readonly scheduler: string;
  readonly #app: CoreApp;
  readonly #scheduler: Scheduler;
  readonly #options: BeatOptions;
  readonly #stopping = new AbortController();
  #running: Promise<void> | undefined;
  #keepAlive: NodeJS.Timeout | undefined;
  #remoteControl: BeatRemoteControl | undefined;
  #stopReporting: (() => Promise<void>) | undefined;
  /** Time of the last tick, from the monotonic clock (`performance.now()`). */
  #tickedAt = 0;

  constructor(app: CoreApp, scheduler: Scheduler, options: BeatOptions = {}) {
    this.scheduler = scheduler.displayName;
    this.#app = app;
    this.#scheduler = scheduler;
    this.#options = options;
  }

  /**
   * Runs beat, and resolves once it has been asked to stop.
   * @throws the scheduler's error if it cannot be opened or cannot continue.
   */
  run(): Promise<void> {
    this.#running ??= this.#run();
    return this.#running;
  }

  /**
   * Stops beat, and resolves once its state has been saved. Due tasks that were not sent yet are sent by the next beat.
   * Idempotent.
   */
  async stop(): Promise<void> {
    const { stopTimeoutMs = 5_000 } = this.#options;
    if (this.#running !== undefined && !this.#stopping.signal.aborted) this.#app.logger.info(sentences.beatStopping());
    this.#stopping.abort();
    // Wait for the loop to end, for at most `stopTimeoutMs`. If the loop failed, ignore its error here, because the
    // promise from `run()` already rejects with it.
    await Promise.race([this.#running?.catch(() => undefined), sleep(stopTimeoutMs)]);
    clearTimeout(this.#keepAlive);
    this.#remoteControl?.stop();
    await Promise.all([this.#scheduler.close(), this.#stopReporting?.()]);
  }

  async #run(): Promise<void> {
    // `stop()` may already have been called, if the worker that embeds beat was stopped during startup.
    if (this.#stopping.signal.aborted) return;
    const { logger } = this.#app;
    const { signal } = this.#stopping;
    // This timer does nothing except keep Node.js from exiting between ticks. The timers of `sleep()` are unref'd, and
    // no Redis connection may be open yet.
    this.#keepAlive = setTimeout(() => undefined, Infinity);
    logger.info(sentences.beatStarting());
    logger.debug(sentences.beatTicking(this.#scheduler.maxIntervalSeconds));
    await this.#emitInitSignals();
    // Beat stops answering `celery inspect ping` when its last tick is too old. Start that clock now, so that a beat
    // that hangs before its first tick fails the health check too.
    this.#tickedAt = performance.now();
    this.#openRemoteControl();
    await this.#scheduler.open();
    const zoneWarning = oldZoneDataWarning();
    if (zoneWarning !== null) logger.warn(`beat: ${zoneWarning}`);
    while (!signal.aborted) {
      const seconds = await this.#scheduler.tick();
      this.#tickedAt = performance.now();
      if (seconds <= 0) continue;
      this.#startReporting();
      logger.debug(sentences.beatWaking(seconds));
      await sleep(seconds * 1000, signal);
    }
  }

  /** Called after a tick that left nothing due, because only then does the scheduler know the next runs. */
  #startReporting(): void {
    if (this.#stopReporting !== undefined || this.#stopping.signal.aborted) return;
    const status = this.#scheduler.status?.bind(this.#scheduler);
    if (status !== undefined) this.#stopReporting = startReporting(this.#app, status);
  }

  #openRemoteControl(): void {
    const { nodename } = this.#options;
    if (nodename === undefined) return;
    const health = (): BeatHealth => ({
      tickAgeSeconds: (performance.now() - this.#tickedAt) / 1000,
      maxIntervalSeconds: this.#scheduler.maxIntervalSeconds,
    });
    this.#remoteControl = new BeatRemoteControl(this.#app, nodename, health);
    // Only log a failure, because beat can send tasks without remote control.
    this.#remoteControl.start().catch((error: unknown) => {
      if (!this.#stopping.signal.aborted) this.#app.logger.error('beat: remote control is not available', { error });
    });
  }

  async #emitInitSignals(): Promise<void> {
    const payload = { sender: 'beat', instance: this } as const;
    await signals.beatInit.send(payload, this.#app.logger);
    if (this.#options.isEmbedded === true) await signals.beatEmbeddedInit.send(payload, this.#app.logger);
  }
}
