/**
 * Starts and controls the probe thread from the worker's main thread. The worker uses shared memory to signal that its
 * event loop is running and whether it is consuming. It sends the metrics when the thread requests them. The thread
 * ends with the process, so the probes also answer during a shutdown.
 */
import { Worker as Thread } from 'node:worker_threads';
import { ConfigError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import { siblingModule } from '../../util/system/sibling-module.ts';
import {
  BEAT,
  CONSUMING,
  SHARED_LENGTH,
  type ProbeCommand,
  type ProbeReport,
  type ProbeThreadData,
} from './protocol.ts';
import { setInterval } from '../../util/async/timers.ts';
import type { LoopBlockLimit } from '../../util/system/loop-block-limit.ts';

export interface ProbeOptions extends Pick<ProbeThreadData, 'healthPort' | 'metricsPort' | 'host'> {
  /** /livez fails once the event loop has been blocked for longer than this. */
  readonly loopBlockLimit: LoopBlockLimit;
  readonly isConsuming: () => boolean;
  /** Returns a warning to show in the /readyz response. A warning does not make the probe fail. */
  readonly warning: () => string | undefined;
  /** Collects the metrics. Undefined if no metrics port is configured. */
  readonly metrics: (() => Promise<{ readonly text: string; readonly contentType: string }>) | undefined;
  readonly logger: Logger;
}

const BEAT_MS = 250;

export class Probes {
  readonly #options: ProbeOptions;
  readonly #shared = new Int32Array(new SharedArrayBuffer(SHARED_LENGTH * 4));
  #thread: Thread | undefined;

  constructor(options: ProbeOptions) {
    this.#options = options;
  }

  /**
   * Starts the probe thread, and resolves with the actual ports once they are listening.
   *
   * @throws ConfigError if a port cannot be bound.
   */
  async start(): Promise<{ readonly healthPort: number | null; readonly metricsPort: number | null }> {
    const { healthPort, metricsPort, host, loopBlockLimit, logger } = this.#options;
    setInterval(() => this.#beat(), BEAT_MS).unref();
    const blockLimit = loopBlockLimit.shared;
    const workerData: ProbeThreadData = { healthPort, metricsPort, host, shared: this.#shared, blockLimit };
    const thread = new Thread(siblingModule('./probe-thread', import.meta.url), {
      workerData,
      name: 'celeriac-probes',
    });
    this.#thread = thread;
    thread.unref();
    thread.on('error', (error) =>
      logger.critical('The probe thread failed: health checks and metrics are no longer served', { error }),
    );
    return new Promise((resolve, reject) => {
      thread.on('message', (report: ProbeReport) => {
        if (report.kind === 'listening') resolve(report);
        else if (report.kind === 'failed') reject(new ConfigError(`probes and metrics: ${report.message}`));
        else void this.#sendMetrics();
      });
      thread.once('error', reject);
    });
  }

  /**
   * Notifies the probe thread immediately that the worker has started or stopped consuming, without waiting for the
   * next periodic update.
   */
  changed(): void {
    this.#beat();
    const warning = this.#options.warning();
    if (warning !== undefined) this.#post({ kind: 'warning', text: warning });
  }

  #beat(): void {
    Atomics.add(this.#shared, BEAT, 1);
    Atomics.store(this.#shared, CONSUMING, this.#options.isConsuming() ? 1 : 0);
  }

  async #sendMetrics(): Promise<void> {
    const { metrics, logger } = this.#options;
    try {
      const made = await metrics?.();
      if (made !== undefined) this.#post({ kind: 'metrics', ...made });
    } catch (error) {
      logger.error('The metrics could not be gathered', { error });
    }
  }

  #post(command: ProbeCommand): void {
    this.#thread?.postMessage(command);
  }
}
