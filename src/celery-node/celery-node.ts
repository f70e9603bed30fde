/**
 * `celeriac/celery-node` implements the API of celery-node 0.5.9 on top of celeriac, so that migrating only takes
 * changing one import. docs/start/from-node.md lists the differences.
 * @module
 */
import type { Settings } from '../config/config.ts';
import { Client } from './client.ts';
import { Worker } from './worker.ts';

export type { Client, Task, TaskOptions } from './client.ts';
export type { CeleryConf } from './conf.ts';
export type { AsyncResult } from './result.ts';
export type { Handler, Worker } from './worker.ts';

/**
 * celery-node's default broker and backend URL. celeriac supports only Redis, so leaving this default causes an error
 * that says so on first use.
 */
const AMQP = 'amqp://';

/**
 * Creates a client that sends tasks to `queue`. Pass Redis URLs: the defaults name AMQP, which is not supported.
 *
 * @param settings - any celeriac settings, such as `{ taskSerializer: 'msgpack' }`. celery-node does not have this
 * parameter.
 */
export function createClient(broker = AMQP, backend = AMQP, queue = 'celery', settings: Settings = {}): Client {
  return new Client(broker, backend, queue, settings);
}

/**
 * Creates a worker for `queue`. Register handlers with `register`, then call `start`.
 *
 * @param settings - any celeriac settings, such as `{ workerConcurrency: 10, taskAcksLate: true }`. celery-node does
 * not have this parameter.
 */
export function createWorker(broker = AMQP, backend = AMQP, queue = 'celery', settings: Settings = {}): Worker {
  return new Worker(broker, backend, queue, settings);
}

/** Supports `import celery from 'celeriac/celery-node'`. */
export default {
  /** Same as the named export `createClient`. */
  createClient,
  /** Same as the named export `createWorker`. */
  createWorker,
};
