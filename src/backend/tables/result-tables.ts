/**
 * Stores task states and groups in SQL tables, using a RowFormat. States are written in batches, one transaction at a
 * time, so their order is preserved and batches grow with load.
 */
import { BackendError } from '../../errors.ts';
import { JSON_ONLY, type Logger } from '../../log.ts';
import type { ResultRecord, ResultTuple, TaskMeta } from '../../protocol/result-meta.ts';
import { SUCCESS, WAITING_STATES } from '../../protocol/states.ts';
import { Batcher } from '../../util/async/batcher.ts';
import { sleep } from '../../util/async/sleep.ts';
import type { StoreOptions } from '../backend.ts';
import type { Groups } from '../groups.ts';
import { checkedId } from '../ids.ts';
import { pendingMeta } from '../meta-codec.ts';
import type { ResultStore } from '../polled/polled-backend.ts';
import { errorKindOf, type Database } from '../sql/database.ts';
import type { Row } from '../sql/driver.ts';
import { list, sql } from '../sql/statement.ts';
import type { RowFormat } from './row-format.ts';
import { CHUNK, Table, type Cells, type Condition } from './table.ts';

export interface ResultTablesOptions {
  readonly database: Database;
  readonly format: RowFormat;
  readonly displayUrl: string;
  readonly logger: Logger;
  /** `result_expires`. 0 means no expiry. */
  readonly expiresSeconds: number;
}

interface Write {
  readonly taskId: string;
  readonly state: string;
  readonly cells: Cells;
  readonly onlyIfWaiting: boolean;
}

const CLOSE_MS = 10_000;

const UNLESS_SUCCESS: Condition = { column: 'status', predicate: (status) => sql`${status} <> ${SUCCESS}` };
const IF_WAITING: Condition = {
  column: 'status',
  predicate: (status) => sql`${status} IN (${list([...WAITING_STATES])})`,
};
const ALWAYS: Condition = { column: 'result', predicate: () => sql`1 = 1` };

export class ResultTables implements ResultStore {
  readonly displayUrl: string;
  readonly tasks: Table;
  readonly groups: Groups;
  readonly #groups: Table;
  readonly #options: ResultTablesOptions;
  readonly #writer: Batcher<Write, null>;
  readonly #reader: Batcher<string, Row | null>;
  readonly #deleter: Batcher<string, null>;
  readonly #storing = new Set<Promise<void>>();

  constructor(options: ResultTablesOptions) {
    const { database, format } = options;
    this.#options = options;
    this.displayUrl = options.displayUrl;
    this.tasks = new Table(database, format.tasks);
    this.#groups = new Table(database, format.groups);
    this.#writer = new Batcher({
      maxItems: 200,
      maxInFlight: 1,
      maxBytes: 1024 * 1024,
      weigh: ({ cells }) => bytesOf(cells),
      run: (writes) => runWithSingleFallback(writes, (batch) => this.#write(batch)),
    });
    this.#reader = new Batcher({
      maxItems: CHUNK,
      run: (ids) => runWithSingleFallback(ids, (batch) => this.#read(batch)),
    });
    this.#deleter = new Batcher({
      maxItems: CHUNK,
      run: (ids) => runWithSingleFallback(ids, (batch) => this.#delete(batch)),
    });
    this.groups = {
      save: (groupId, tuple) => this.#saveGroup(groupId, tuple),
      restore: async (groupId) => {
        const rows = await this.#groups.read(`group ${groupId} not read`, [checkedId(groupId, 'group')]);
        const row = rows.get(groupId);
        return row === undefined ? null : format.readGroup(row);
      },
      delete: async (groupId) => this.#groups.delete(`group ${groupId} not deleted`, [checkedId(groupId, 'group')]),
    };
  }

  store(record: ResultRecord, options?: StoreOptions): Promise<void> {
    const storing = this.#store(record, options);
    const settled = (): void => void this.#storing.delete(storing);
    this.#storing.add(storing);
    storing.then(settled, settled);
    return storing;
  }

  async fetchMany(taskIds: readonly string[]): Promise<(TaskMeta | Error)[]> {
    for (const taskId of taskIds) checkedId(taskId, 'task');
    return Promise.all(
      taskIds.map(async (taskId) => {
        // Report an id that contains a NUL character as PENDING, without a query. No row can have such an id, and
        // PostgreSQL would fail a query that contains it.
        const row = taskId.includes('\0') ? null : await this.#reader.add(taskId);
        return row === null
          ? pendingMeta(taskId)
          : this.#options.format.readTask(row).catch((error: unknown) => error as Error);
      }),
    );
  }

  async forget(taskId: string): Promise<void> {
    await this.#deleter.add(checkedId(taskId, 'task'));
  }

  async cleanup(): Promise<void> {
    const { expiresSeconds } = this.#options;
    const time = Date.now() - expiresSeconds * 1000;
    if (expiresSeconds === 0 || time < 0) return;
    for (const table of [this.tasks, this.#groups]) await table.deleteOlderThan(new Date(time));
  }

  async close(): Promise<void> {
    const { database, logger } = this.#options;
    const stored = new AbortController();
    void Promise.allSettled(this.#storing).then(() => stored.abort());
    await sleep(CLOSE_MS, stored.signal);
    if (!stored.signal.aborted) {
      const line = `${this.#storing.size} results were not stored: the database was unreachable at shutdown`;
      logger.error(line, { [JSON_ONLY]: true });
    }
    database.close();
  }

  async #store(record: ResultRecord, options: StoreOptions = {}): Promise<void> {
    const { taskId, state } = record;
    checkedId(taskId, 'task');
    // This `await` does not reorder the states of a task. `shape()` (the table's column list) returns the same cached
    // promise to every caller, so concurrent `store` calls continue, and queue their writes, in the order they were
    // made.
    const { columns } = await this.tasks.shape();
    const cells = this.#options.format.taskRow(record, columns, options.serializer);
    await this.#writer.add({ taskId, state, cells, onlyIfWaiting: options.onlyIfWaiting ?? false });
  }

  async #write(writes: readonly Write[]): Promise<null[]> {
    const [first] = writes;
    const what = writes.length === 1 ? `result of task ${first?.taskId} (${first?.state})` : `${writes.length} results`;
    const shape = await this.tasks.shape();
    const merged = this.#merged(writes);
    await this.#options.database.write(`${what} not stored`, async (query) => {
      for (const isGuarded of [false, true]) {
        const rows = merged.filter(({ onlyIfWaiting }) => onlyIfWaiting === isGuarded).map(({ cells }) => cells);
        if (rows.length > 0) await this.tasks.upsert(query, shape, rows, isGuarded ? IF_WAITING : UNLESS_SUCCESS);
      }
    });
    return writes.map(() => null);
  }

  /** Merges a batch into one write per task, with the same effect as applying the writes in order. */
  #merged(writes: readonly Write[]): Write[] {
    const { keptIfNull = [] } = this.tasks.layout;
    const byTask = new Map<string, Write>();
    for (const write of writes) {
      const earlier = byTask.get(write.taskId);
      if (earlier === undefined) byTask.set(write.taskId, write);
      else if (write.onlyIfWaiting ? WAITING_STATES.has(earlier.state) : earlier.state !== SUCCESS) {
        const cells = { ...write.cells };
        for (const column of keptIfNull) if (cells[column] === null) cells[column] = earlier.cells[column] ?? null;
        byTask.set(write.taskId, { ...write, cells, onlyIfWaiting: write.onlyIfWaiting && earlier.onlyIfWaiting });
      }
    }
    return [...byTask.values()];
  }

  async #read(taskIds: readonly string[]): Promise<(Row | null)[]> {
    const rows = await this.tasks.read('results not read', taskIds);
    return taskIds.map((taskId) => rows.get(taskId) ?? null);
  }

  async #delete(taskIds: readonly string[]): Promise<null[]> {
    await this.tasks.delete('results not deleted', taskIds);
    return taskIds.map(() => null);
  }

  async #saveGroup(groupId: string, tuple: ResultTuple): Promise<void> {
    const { database, format } = this.#options;
    const row = format.groupRow(checkedId(groupId, 'group'), tuple, (await this.tasks.shape()).columns);
    const shape = await this.#groups.shape();
    await database.write(`group ${groupId} not stored`, (query) => this.#groups.upsert(query, shape, [row], ALWAYS));
  }
}

/** Runs a batch. If the database rejects it, retries each item separately so that only the invalid item fails. */
async function runWithSingleFallback<Item, Result>(
  items: readonly Item[],
  run: (items: readonly Item[]) => Promise<Result[]>,
): Promise<(Result | Error)[]> {
  try {
    return await run(items);
  } catch (error) {
    if (!(error instanceof BackendError) || errorKindOf(error) !== 'refused') throw error;
    if (items.length === 1) return [error];
  }
  const results: (Result | Error)[] = [];
  for (const item of items) results.push(...(await runWithSingleFallback([item], run)));
  return results;
}

function bytesOf(cells: Cells): number {
  let bytes = 0;
  for (const cell of Object.values(cells)) if (typeof cell === 'string' || Buffer.isBuffer(cell)) bytes += cell.length;
  return bytes;
}
