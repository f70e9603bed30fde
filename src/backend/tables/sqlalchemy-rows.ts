/**
 * Row format of Celery's SQLAlchemy backend. Counterpart: celery/backends/database, 5.6.3 and 5.7.0.
 *
 * Celery 5.6 always pickles the `result` column. Celery 5.7 uses `result_serializer` but still reads pickles. It also
 * adds a `children` column, so that column shows which version the table belongs to.
 */
import type { Config } from '../../config/config.ts';
import { DecodeError } from '../../errors.ts';
import { dumpPickle, PickledResult } from '../../protocol/pickle/write.ts';
import type { ExtendedMeta, ResultRecord, ResultTuple, TaskMeta } from '../../protocol/result-meta.ts';
import { READY_STATES } from '../../protocol/states.ts';
import { isPlainObject } from '../../util/values/objects.ts';
import type { Row } from '../sql/driver.ts';
import { Name } from '../sql/statement.ts';
import { readPickle, type CellCodec } from './cell-codec.ts';
import { fitToColumn, stringColumn, timeColumn, type RowFormat } from './row-format.ts';
import type { Cells, TableLayout } from './table.ts';

/** Length of the `name`, `worker` and `queue` columns. */
const NAME_LENGTH = 155;
const PICKLE_MARK = 0x80;

export class SqlalchemyRows implements RowFormat {
  readonly tasks: TableLayout;
  readonly groups: TableLayout;
  readonly noTableAdvice = 'Celery in Python makes its tables when it first uses this result_backend';
  readonly #codec: CellCodec;
  readonly #isExtended: boolean;

  constructor(codec: CellCodec, config: Config) {
    this.#codec = codec;
    this.#isExtended = config.resultExtended;
    const layoutOf = (kind: 'task' | 'group', stem: string): TableLayout => {
      const schema = config.databaseTableSchemas?.[kind];
      const name = config.databaseTableNames?.[kind];
      const inSchema = (own: string): Name =>
        typeof schema === 'string' && schema ? new Name(schema, own) : new Name(own);
      return {
        name: inSchema(typeof name === 'string' && name ? name : `celery_${stem}meta`),
        key: `${stem}_id`,
        sequence: inSchema(`${stem}_id_sequence`),
        keptIfNull: ['name', 'args', 'kwargs', 'worker', 'retries', 'queue', 'stamps'],
        mayBeMissing: true,
      };
    };
    this.tasks = layoutOf('task', 'task');
    this.groups = layoutOf('group', 'taskset');
  }

  taskRow(record: ResultRecord, columns: ReadonlySet<string>): Cells {
    const { taskId, state, children } = record;
    const { data } = this.#codec.encodeResult(record, columns.has('children') ? this.#codec.serializer : 'pickle');
    return {
      task_id: taskId,
      status: state,
      result: Buffer.from(data),
      date_done: READY_STATES.has(state) ? new Date() : null,
      traceback: fitToColumn(record.traceback),
      children: children?.length ? this.#encode(children) : null,
      ...(this.#isExtended ? this.#extendedCells(record.extended) : {}),
    };
  }

  async readTask(row: Row): Promise<TaskMeta> {
    const status = stringColumn(row, 'status') ?? '';
    const children = await this.#decode(row, 'children');
    return {
      taskId: stringColumn(row, 'task_id'),
      status,
      result: await this.#decode(row, 'result', status),
      traceback: stringColumn(row, 'traceback'),
      children: Array.isArray(children) ? (children as unknown[]) : null,
      dateDone: timeColumn(row, 'date_done'),
      groupId: null,
      parentId: null,
      extra: stringColumn(row, 'name') === null ? {} : await this.#readExtended(row),
    };
  }

  groupRow(groupId: string, tuple: ResultTuple, taskColumns: ReadonlySet<string>): Cells {
    // Store the group in the format of the Celery version that created the tables. Celery 5.7 (whose task table has a
    // `children` column) expects the serialized tuple. Celery 5.6 unpickles the value and returns it to the application
    // unchanged, so it needs a pickled GroupResult object.
    const result = taskColumns.has('children') ? this.#encode(tuple) : dumpPickle(new PickledResult(tuple));
    return { taskset_id: groupId, result, date_done: new Date() };
  }

  readGroup(row: Row): Promise<unknown> {
    return this.#decode(row, 'result');
  }

  #extendedCells(extended: ExtendedMeta | undefined): Cells {
    const { stampedHeaders, stamps = {} } = extended ?? {};
    return {
      name: fitToColumn(extended?.name, NAME_LENGTH),
      args: extended === undefined ? null : this.#encode(extended.args),
      kwargs: extended === undefined ? null : this.#encode(extended.kwargs),
      worker: fitToColumn(extended?.worker, NAME_LENGTH),
      retries: extended?.retries ?? null,
      queue: fitToColumn(extended?.queue, NAME_LENGTH),
      stamps: Object.keys(stamps).length === 0 ? null : this.#encode({ stamped_headers: stampedHeaders, stamps }),
    };
  }

  async #readExtended(row: Row): Promise<Record<string, unknown>> {
    const stamped = await this.#decode(row, 'stamps');
    const { stamps, ...headers } = isPlainObject(stamped) ? stamped : {};
    const { retries = null } = row;
    return {
      name: stringColumn(row, 'name'),
      args: await this.#decode(row, 'args'),
      kwargs: await this.#decode(row, 'kwargs'),
      worker: stringColumn(row, 'worker'),
      retries: retries === null ? null : Number(retries),
      queue: stringColumn(row, 'queue'),
      ...headers,
      ...(isPlainObject(stamps) ? stamps : {}),
    };
  }

  #encode(value: unknown): Buffer {
    return Buffer.from(this.#codec.encode(value).data);
  }

  async #decode(row: Row, column: string, state?: string): Promise<unknown> {
    const data = row[column] ?? null;
    if (data === null) return null;
    if (!Buffer.isBuffer(data)) throw new DecodeError(`the column ${column} of a stored result is not binary`);
    // A value that starts with 0x80 is a pickle, which Celery 5.6 writes whatever serializer is configured. The
    // exception is a single 0x80 byte, which is msgpack for an empty map.
    if (data[0] === PICKLE_MARK && data.length > 1) return readPickle(data, state);
    return this.#codec.decode(data, this.#codec.contentType, state);
  }
}
