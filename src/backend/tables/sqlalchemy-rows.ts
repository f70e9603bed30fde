/**
 * Row format of Celery's SQLAlchemy backend. Counterpart: celery/backends/database, 5.6.3 and 5.7.0.
 *
 * Celery 5.6 always pickles the `result` column. Celery 5.7 uses `result_serializer` but still reads pickles. It also
 * adds a `children` column, even if it only reads one result.
 */
import type { Config } from '../../config/config.ts';
import { zoneOf } from '../../config/zone.ts';
import { DecodeError } from '../../errors.ts';
import { loadStoredPickle } from '../../protocol/pickle/read.ts';
import { dumpPickle, PickledResult } from '../../protocol/pickle/write.ts';
import type { ExtendedMeta, ResultRecord, ResultTuple, TaskMeta } from '../../protocol/result-meta.ts';
import { PENDING, READY_STATES, SUCCESS } from '../../protocol/states.ts';
import type { LoadJson } from '../../protocol/serializers/json.ts';
import { isPlainObject } from '../../util/values/objects.ts';
import type { Row } from '../sql/driver.ts';
import type { Query } from '../sql/session.ts';
import { Name, sql } from '../sql/statement.ts';
import type { CellCodec } from './cell-codec.ts';
import { fitToColumn, metaOfRow, stringColumn, type ResultFormat, type RowFormat } from './row-format.ts';
import type { Cells, Table, TableLayout } from './table.ts';

/** Length of the `name`, `worker` and `queue` columns. */
const NAME_LENGTH = 155;
const PICKLE_PREFIX = 0x80;

export class SqlalchemyRows implements RowFormat {
  readonly tasks: TableLayout;
  readonly groups: TableLayout;
  readonly noTableAdvice = 'Celery in Python makes its tables when it first uses this result_backend';
  readonly #codec: CellCodec;
  readonly #isExtended: boolean;
  readonly #statedFormat: ResultFormat | null;

  constructor(codec: CellCodec, config: Config) {
    this.#codec = codec;
    this.#isExtended = config.resultExtended;
    this.#statedFormat = config.celeriacDatabaseResultFormat;
    const zone = zoneOf(config);
    const layoutOf = (kind: 'task' | 'group', stem: string, written: string): TableLayout => {
      const schema = config.databaseTableSchemas?.[kind];
      const name = config.databaseTableNames?.[kind];
      const inSchema = (own: string): Name =>
        typeof schema === 'string' && schema ? new Name(schema, own) : new Name(own);
      return {
        name: inSchema(typeof name === 'string' && name ? name : `celery_${stem}meta`),
        key: `${stem}_id`,
        zones: { written, others: [zone] },
        sequence: inSchema(`${stem}_id_sequence`),
        keptIfNull: ['name', 'args', 'kwargs', 'worker', 'retries', 'queue', 'stamps'],
        mayBeMissing: true,
      };
    };
    // Celery dates a task with `app.now()`, but a group with the column's default, which is in UTC.
    this.tasks = layoutOf('task', 'task', zone);
    this.groups = layoutOf('group', 'taskset', 'UTC');
  }

  /** Follows the setting, or else most of the latest results, or else the schema. */
  async resultFormat(query: Query, tasks: Table): Promise<ResultFormat> {
    if (this.#statedFormat !== null) return this.#statedFormat;
    const { rows } = await query(
      sql`SELECT SUBSTR(result, 1, 2) AS head FROM ${this.tasks.name} WHERE result IS NOT NULL ORDER BY id DESC LIMIT 10`,
    );
    if (rows.length === 0) return (await tasks.shape(query)).columns.has('children') ? 'serializer' : 'pickle';
    // A tie goes to pickle, which both versions read.
    const pickles = rows.filter(({ head }) => Buffer.isBuffer(head) && isPickle(head));
    return pickles.length * 2 >= rows.length ? 'pickle' : 'serializer';
  }

  taskRow(record: ResultRecord, format: ResultFormat): Cells {
    const { taskId, state, children } = record;
    const { data } = this.#codec.encodeResult(record, format === 'pickle' ? 'pickle' : this.#codec.serializer);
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

  async readTask(row: Row, loadJson?: LoadJson): Promise<TaskMeta> {
    const status = stringColumn(row, 'status') ?? '';
    const children = await this.#decode(row, 'children');
    const result = await this.#decode(row, 'result', status, loadJson);
    return metaOfRow(row, result, children, stringColumn(row, 'name') === null ? {} : await this.#readExtended(row));
  }

  groupRow(groupId: string, tuple: ResultTuple, format: ResultFormat): Cells {
    // Celery 5.6 unpickles the value and returns it to the application unchanged, so it needs a pickled GroupResult
    // object. Celery 5.7 reads that too, and writes the serialized tuple.
    const result = format === 'pickle' ? dumpPickle(new PickledResult(tuple)) : this.#encode(tuple);
    return { taskset_id: groupId, result, date_done: new Date() };
  }

  readGroup(row: Row): Promise<unknown> {
    return this.#decode(row, 'result', SUCCESS);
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

  async #decode(row: Row, column: string, state: string = PENDING, loadJson?: LoadJson): Promise<unknown> {
    const data = row[column] ?? null;
    if (data === null) return null;
    if (!Buffer.isBuffer(data)) throw new DecodeError(`the column ${column} of a stored result is not binary`);
    return isPickle(data)
      ? loadStoredPickle(data, state)
      : this.#codec.decode(data, this.#codec.contentType, state, loadJson);
  }
}

/** A pickle starts with 0x80. That byte alone is msgpack for an empty map. */
function isPickle(data: Buffer): boolean {
  return data[0] === PICKLE_PREFIX && data.length > 1;
}
