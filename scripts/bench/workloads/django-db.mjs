/** Sends Celery messages, and reads results from the django-celery-results table at `server.databaseUrl`. */
import { performance } from 'node:perf_hooks';
import pg from 'pg';
import { add } from '../traffic/add.mjs';
import { until } from '../until.mjs';
import { CeleryWorkload } from './celery.mjs';
import { indexOf } from './envelope.mjs';

const TABLE = 'django_celery_results_taskresult';

export class DjangoDbWorkload extends CeleryWorkload {
  #database;

  constructor(server) {
    super(server);
    this.#database = new pg.Pool({ connectionString: server.databaseUrl, max: 1 });
  }

  async reset() {
    await super.reset();
    await this.#database.query(`TRUNCATE ${TABLE} RESTART IDENTITY`);
  }

  /** Uses the highest id, which is far cheaper than a count. `verify` reads every row. */
  async progress() {
    const [{ idle }, { rows }] = await Promise.all([
      super.progress(),
      this.#database.query(`SELECT max(id) FROM ${TABLE}`),
    ]);
    return { completed: rows[0].max ?? 0, idle };
  }

  async verify(count) {
    const { rows } = await this.#database.query(`SELECT task_id, result FROM ${TABLE} WHERE status = 'SUCCESS'`);
    const right = rows.filter(
      ({ task_id: id, result }) => JSON.parse(result) === add.expectedResult(indexOf(id)),
    ).length;
    return right === count ? undefined : `${right} of ${count} results are correct`;
  }

  async firstResult(start, milliseconds) {
    await this.reset();
    await this.stage(1);
    await this.release();
    start();
    await until(async () => (await this.progress()).completed > 0, { what: 'a result', milliseconds, everyMs: 20 });
    return performance.now();
  }

  async close() {
    super.close();
    await this.#database.end();
  }
}
