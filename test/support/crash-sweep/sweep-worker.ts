/** An in-process worker of the crash sweep. It runs one task at a time, and the test adds its queues one by one. */
import { FEATURES } from '../../../src/app/app.ts';
import { composeWorker } from '../../../src/app/worker.ts';
import { Celeriac } from '../../../src/index.ts';
import type { Parts } from '../../../src/worker/parts.ts';
import { CoreWorker } from '../../../src/worker/worker.ts';
import { keepingLogger } from '../quiet-logger.ts';
import type { Role } from './effects.ts';
import { defineTasks, type Probe } from './tasks.ts';

export class SweepWorker {
  /** The queues that were added, in that order. */
  readonly queues: string[] = [];
  readonly #app: Celeriac;
  readonly #worker: CoreWorker;
  #parts!: Parts;

  constructor(role: Role, url: string, probe: Probe) {
    const app = new Celeriac('shop', {
      brokerUrl: url,
      resultBackend: url,
      // No lease ends by itself, however busy the machine is.
      celeriacLeaseSeconds: 600,
      celeriacRecoveryInterval: 0.05,
    });
    app.configure({ logger: keepingLogger() });
    defineTasks(app, probe);
    const nodename = `${role}@h`;
    const options = {
      nodename,
      pool: 'async',
      concurrency: 1,
      prefetchMultiplier: 1,
      queues: app.queues.select({ nodename, include: ['unused'] }),
      // Maintenance and contact with peers would add crash points that have nothing to do with the call.
      isIsolated: role === 'victim',
      withoutMingle: true,
      withoutGossip: true,
      withoutHeartbeat: true,
    } as const;
    this.#app = app;
    this.#worker = new CoreWorker(app, options, FEATURES, (parts) => {
      this.#parts = parts;
      return composeWorker(parts);
    });
  }

  get instance(): string {
    return this.#parts.channel.instance;
  }

  /** The number of tasks that have started here, and whether one of them is unfinished. */
  get load(): { readonly started: number; readonly isBusy: boolean } {
    const { processed, active } = this.#worker.state;
    return { started: processed, isBusy: active.size > 0 };
  }

  /** Does what the maintenance would, which a victim lacks. */
  endLostRuns(): void {
    this.#parts.lostRuns.check();
  }

  async start(): Promise<void> {
    await this.#worker.start();
  }

  async consume(queue: string): Promise<void> {
    this.queues.push(queue);
    await this.#parts.channel.consumed.add(this.#app.queues.get(queue));
  }

  stop(): Promise<void> {
    return this.#worker.stop('cold');
  }
}
