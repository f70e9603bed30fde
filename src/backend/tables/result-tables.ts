/**
 * Stores task states and groups in SQL tables, using a RowFormat. States are written in chunks, one transaction at a
 * time, so their order is preserved and chunks grow with load.
 */
import { JSON_ONLY, type Logger } from '../../log.ts';
import type { ResultRecord, ResultTuple, TaskMeta } from '../../protocol/result-meta.ts';
import { SUCCESS, WAITING_STATES } from '../../protocol/states.ts';
import { warnIfEmptied } from '../../protocol/values/emptied.ts';
import type { LoadJson } from '../../protocol/serializers/json.ts';
import { sleep } from '../../util/async/sleep.ts';
import type { StoreOptions } from '../backend.ts';
import type { Groups } from '../groups.ts';
import { checkedId } from '../ids.ts';
import { pendingMeta } from '../meta-codec.ts';
import type { ResultStore } from '../polled/polled-backend.ts';
import type { Database } from '../sql/database.ts';
import { errorKindOf, type Row } from '../sql/driver.ts';
import { list, sql } from '../sql/statement.ts';
import { RowChunker } from './row-chunker.ts';
import type { ResultFormat, RowFormat } from './row-format.ts';
import { shortenedRecords } from './shortened-records.ts';
import { CHUNK, Table, type Cells, type Condition, type WriteMethod } from './table.ts';

export interface ResultTablesOptions {
  readonly database: Database;
  readonly format: RowFormat;
  readonly displayUrl: string;
  readonly logger: Logger;
  /** `result_expires`. 0 means no expiry. */
  readonly expiresSeconds: number;
}

interface Write {
  readonly record: ResultRecord;
  readonly cells: Cells;
  readonly serializer: string | undefined;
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
  readonly #writer: RowChunker<Write, null>;
  readonly #reader: RowChunker<string, Row | null>;
  readonly #deleter: RowChunker<string, null>;
  readonly #storing = new Set<Promise<void>>();
  #resultFormat: Promise<ResultFormat> | null = null;

  constructor(options: ResultTablesOptions) {
    const { database, format } = options;
    this.#options = options;
    this.displayUrl = options.displayUrl;
    this.tasks = new Table(database, format.tasks);
    this.#groups = new Table(database, format.groups);
    this.#writer = new RowChunker({
      maxItems: 200,
      maxInFlight: 1,
      maxBytes: 1024 * 1024,
      weigh: ({ cells }) => bytesOf(cells),
      keyOf: ({ record }) => record.taskId,
      runChunk: (writes) => this.#write(writes, 'writeUnlessLocked'),
      runAlone: (write) => this.#writeOrShorten(write).then(() => null),
    });
    this.#reader = new RowChunker({
      maxItems: CHUNK,
      keyOf: (id) => id,
      runChunk: (ids) => this.#read(ids),
      runAlone: (id) => this.#read([id]).then(([row = null]) => row),
    });
    this.#deleter = new RowChunker({
      maxItems: CHUNK,
      keyOf: (id) => id,
      runChunk: (ids) => this.#delete(ids, 'writeUnlessLocked'),
      runAlone: (id) => this.#delete([id], 'write').then(() => null),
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

  async fetchMany(taskIds: readonly string[], loadJson?: LoadJson): Promise<(TaskMeta | Error)[]> {
    for (const taskId of taskIds) checkedId(taskId, 'task');
    return Promise.all(
      taskIds.map(async (taskId) => {
        // Report an id that contains a NUL character as PENDING, without a query. No row can have such an id, and
        // PostgreSQL would fail a query that contains it.
        const row = taskId.includes('\0') ? null : await this.#reader.add(taskId);
        return row === null
          ? pendingMeta(taskId)
          : this.#options.format.readTask(row, loadJson).catch((error: unknown) => error as Error);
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
    for (const table of [this.tasks, this.#groups]) await table.deleteOlderThan(time);
  }

  async close(): Promise<void> {
    const { database, logger } = this.#options;
    const stored = new AbortController();
    void Promise.allSettled(this.#storing).then(() => stored.abort());
    await sleep(CLOSE_MS, stored.signal);
    if (!stored.signal.aborted) {
      const line = `${this.#storing.size} results were not stored: the database was unreachable or their rows were locked at shutdown`;
      logger.error(line, { [JSON_ONLY]: true });
    }
    database.close();
  }

  /** Returns the format of results. It is determined once, so it does not change while the process runs. */
  #format(): Promise<ResultFormat> {
    const { database, format } = this.#options;
    this.#resultFormat ??= database
      .read(`table ${format.tasks.name.path.join('.')} not read`, (query) => format.resultFormat(query, this.tasks))
      .catch((error: unknown) => {
        this.#resultFormat = null;
        throw error;
      });
    return this.#resultFormat;
  }

  async #store(record: ResultRecord, { serializer, onlyIfWaiting = false, owner }: StoreOptions = {}): Promise<void> {
    checkedId(record.taskId, 'task');
    // This `await` does not reorder the states of a task. Every caller gets the same promise, so concurrent `store`
    // calls continue, and queue their writes, in the order they were made.
    const format = await this.#format();
    const cells = warnIfEmptied(owner, 'its result', () => this.#options.format.taskRow(record, format, serializer));
    await this.#writer.add({ record, cells, serializer, onlyIfWaiting });
  }

  async #write(writes: readonly Write[], how: WriteMethod): Promise<null[]> {
    const first = writes[0]?.record;
    const what = writes.length === 1 ? `result of task ${first?.taskId} (${first?.state})` : `${writes.length} results`;
    const merged = this.#merged(writes);
    await this.#options.database[how](`${what} not stored`, async (query) => {
      for (const isGuarded of [false, true]) {
        const rows = merged.filter(({ onlyIfWaiting }) => onlyIfWaiting === isGuarded).map(({ cells }) => cells);
        if (rows.length > 0) await this.tasks.upsert(query, rows, isGuarded ? IF_WAITING : UNLESS_SUCCESS);
      }
    });
    return writes.map(() => null);
  }

  /** Writes one state. If the database refuses it, writes a shorter one, so that the task still gets its state. */
  async #writeOrShorten(write: Write): Promise<void> {
    const { format, logger } = this.#options;
    const refusal = await this.#refusalOf(write);
    if (refusal === null) return;
    for (const record of shortenedRecords(write.record)) {
      const cells = format.taskRow(record, await this.#format(), write.serializer);
      if ((await this.#refusalOf({ ...write, cells })) !== null) continue;
      logger.warn(`${refusal.message}. It was stored with shorter, ASCII-only details instead`);
      return;
    }
    throw refusal;
  }

  /** Writes one state. Returns the error if the database refuses its values, or null if it is stored. */
  async #refusalOf(write: Write): Promise<Error | null> {
    try {
      await this.#write([write], 'write');
      return null;
    } catch (error) {
      if (errorKindOf(error) === 'refused') return error as Error;
      throw error;
    }
  }

  /** Merges a chunk into one write per task, with the same effect as applying the writes in order. */
  #merged(writes: readonly Write[]): Write[] {
    const { keptIfNull = [] } = this.tasks.layout;
    const byTask = new Map<string, Write>();
    for (const write of writes) {
      const { taskId } = write.record;
      const earlier = byTask.get(taskId);
      if (earlier === undefined) byTask.set(taskId, write);
      else if (write.onlyIfWaiting ? WAITING_STATES.has(earlier.record.state) : earlier.record.state !== SUCCESS) {
        const cells = { ...write.cells };
        for (const column of keptIfNull) if (cells[column] === null) cells[column] = earlier.cells[column] ?? null;
        byTask.set(taskId, { ...write, cells, onlyIfWaiting: write.onlyIfWaiting && earlier.onlyIfWaiting });
      }
    }
    return [...byTask.values()];
  }

  async #read(taskIds: readonly string[]): Promise<(Row | null)[]> {
    const rows = await this.tasks.read('results not read', taskIds);
    return taskIds.map((taskId) => rows.get(taskId) ?? null);
  }

  async #delete(taskIds: readonly string[], how: WriteMethod): Promise<null[]> {
    await this.tasks.delete('results not deleted', taskIds, how);
    return taskIds.map(() => null);
  }

  async #saveGroup(groupId: string, tuple: ResultTuple): Promise<void> {
    const { database, format } = this.#options;
    const row = format.groupRow(checkedId(groupId, 'group'), tuple, await this.#format());
    await database.write(`group ${groupId} not stored`, (query) => this.#groups.upsert(query, [row], ALWAYS));
  }
}

function bytesOf(cells: Cells): number {
  let bytes = 0;
  for (const cell of Object.values(cells)) if (typeof cell === 'string' || Buffer.isBuffer(cell)) bytes += cell.length;
  return bytes;
}
