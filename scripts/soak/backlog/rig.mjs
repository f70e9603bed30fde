/** A client, a worker and connections to an empty Redis, for one measurement. */
import { join } from 'node:path';
import { Celeriac } from 'celeriac';
import { Redis } from 'ioredis';
import { projectRoot } from '../../bench/places.mjs';
import { ProcessTree } from '../../bench/process-tree.mjs';
import { until } from '../../bench/until.mjs';

const KEYS = 50;

export class Rig {
  /** @type {ProcessTree | undefined} */
  worker;
  #server;
  #client;

  /** @param {{ brokerUrl: string, backendUrl: string }} server - two databases of a server that may be emptied */
  constructor(server) {
    this.#server = server;
    this.#client = new Celeriac('client', { brokerUrl: server.brokerUrl });
    this.broker = new Redis(server.brokerUrl);
    this.backend = new Redis(server.backendUrl);
  }

  async send(task, count, { text = '', ...options } = {}) {
    const batch = text === '' ? 1000 : 1;
    for (let sent = 0; sent < count; sent += batch) {
      const send = (_, i) => this.#client.sendTask(task, { ...options, args: [(sent + i) % KEYS, text] });
      await Promise.all(Array.from({ length: Math.min(batch, count - sent) }, send));
    }
  }

  async startWorker(args = []) {
    const [cli, app] = [join(projectRoot, 'dist', 'cli', 'main.js'), join(import.meta.dirname, 'app.mjs')];
    this.worker = new ProcessTree({
      file: process.execPath,
      args: ['--max-old-space-size=256', cli, '-A', app, 'worker', '-l', 'warning', '--without-mingle', ...args],
      cwd: projectRoot,
      env: { CELERY_BROKER_URL: this.#server.brokerUrl, CELERY_RESULT_BACKEND: this.#server.backendUrl },
    });
    await this.until('the start of the worker', () => this.worker.output.includes('worker is ready'));
  }

  /** Waits for a condition. Throws with the worker's output if it exits, or after a minute. */
  async until(what, condition) {
    const check = () => {
      this.worker.assertAlive();
      return condition();
    };
    await until(check, { what, milliseconds: 60_000, everyMs: 20 }).catch((error) => {
      throw new Error(`${error.message}\n${this.worker.output.slice(-1500)}`, { cause: error });
    });
  }

  async usedBytes() {
    return Number(/^used_memory:(\d+)/m.exec(await this.broker.info('memory'))[1]);
  }

  async close() {
    await this.worker?.stop();
    await this.#client.close();
    await this.broker.config('SET', 'maxmemory', 0);
    await this.broker.flushall('SYNC');
    this.broker.disconnect();
    this.backend.disconnect();
  }
}
