/**
 * Sends the same jobs with DBOS's client, to the PostgreSQL at `server.databaseUrl`. A backlog is enqueued in one
 * transaction, whose commit releases all workflows at once. Completed workflows are kept, which is DBOS's default.
 */
import { createRequire } from 'node:module';
import { performance } from 'node:perf_hooks';
import pg from 'pg';
import { dbosPackage } from '../dbos.mjs';
import { add } from '../traffic/add.mjs';
import { until } from '../until.mjs';
import { firstArgument, indexOf, taskId } from './envelope.mjs';

export const QUEUE = 'bench';

export class DbosWorkload {
  #url;
  #client;
  #staging;
  #batch = 0;
  #ids = [];

  constructor(server) {
    this.#url = server.databaseUrl;
    this.#staging = new pg.Client(this.#url);
  }

  reset() {
    this.#batch += 1;
  }

  async stage(count, { task }) {
    this.#ids = Array.from({ length: count }, (_, index) => taskId(this.#batch, index));
    await this.#staging.query('BEGIN');
    for (const [index, workflowID] of this.#ids.entries()) {
      const options = { queueName: QUEUE, workflowName: task, workflowID };
      await this.#client.enqueueInTransaction(this.#staging, options, firstArgument(index), 1);
    }
    // A database in use has statistics. Without them, the planner would take the tables for empty.
    await this.#staging.query('ANALYZE');
  }

  release() {
    return this.#staging.query('COMMIT');
  }

  /** Counts the workflows before the oldest unfinished one, since the client has no count. `verify` reads them all. */
  async progress() {
    const [oldest] = await this.#client.listWorkflows({
      queueName: QUEUE,
      status: ['ENQUEUED', 'PENDING'],
      limit: 1,
      loadInput: false,
      loadOutput: false,
    });
    return { completed: oldest ? indexOf(oldest.workflowID) : this.#ids.length, idle: oldest === undefined };
  }

  async verify(count) {
    const workflows = await this.#client.listWorkflows({ workflowIDs: this.#ids, status: 'SUCCESS' });
    const right = workflows.filter(
      ({ workflowID, output }) => output === add.expectedResult(indexOf(workflowID)),
    ).length;
    return right === count ? undefined : `${right} of ${count} results are correct`;
  }

  /** Starts the worker first, since it creates the tables and the queue. */
  async firstResult(start, milliseconds) {
    const { DBOSClient } = createRequire(import.meta.url)(dbosPackage);
    // With an idle timeout, the client's first query makes pg print a deprecation warning.
    this.#client = await DBOSClient.create({ systemDatabaseUrl: this.#url, systemDatabaseIdleTransactionTimeoutMs: 0 });
    await this.#staging.connect();
    start();
    const limits = { milliseconds, everyMs: 100 };
    await until(() => this.#client.retrieveQueue(QUEUE).catch(() => undefined), { what: 'the queue', ...limits });
    await this.stage(1, { task: 'bench.add_job' });
    await this.release();
    await until(async () => (await this.progress()).idle, { what: 'a result', ...limits });
    return performance.now();
  }

  async close() {
    await Promise.allSettled([this.#client?.destroy(), this.#staging.end()]);
  }
}
