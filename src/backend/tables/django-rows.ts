/**
 * Row format of django-celery-results. Counterpart: django_celery_results/backends/database.py and models.py, 2.6.0.
 */
import type { Config } from '../../config/config.ts';
import { zoneOf } from '../../config/zone.ts';
import type { ResultRecord, ResultTuple, TaskMeta } from '../../protocol/result-meta.ts';
import type { EncodedPayload } from '../../protocol/serializers/serializers.ts';
import { STARTED, SUCCESS } from '../../protocol/states.ts';
import type { LoadJson } from '../../protocol/serializers/json.ts';
import { withCommand } from '../../util/values/command-advice.ts';
import { isPlainObject } from '../../util/values/objects.ts';
import type { Row } from '../sql/driver.ts';
import { Name } from '../sql/statement.ts';
import type { CellCodec } from './cell-codec.ts';
import { fitToColumn, metaOfRow, stringColumn, type ResultFormat, type RowFormat } from './row-format.ts';
import type { Cells, TableLayout } from './table.ts';

export class DjangoRows implements RowFormat {
  readonly tasks: TableLayout;
  readonly groups: TableLayout;
  readonly noTableAdvice = withCommand("apply Django's migrations", 'python manage.py migrate django_celery_results');
  readonly #codec: CellCodec;
  readonly #isExtended: boolean;

  constructor(codec: CellCodec, config: Config) {
    this.#codec = codec;
    this.#isExtended = config.resultExtended;
    const stated = config.celeriacDjangoDatabaseTimezone;
    // If Django's zone is not stated, it may be writing local times (`USE_TZ = False`). Its `TIME_ZONE` is then usually
    // Celery's `timezone` too.
    const zones = stated === null ? { written: 'UTC', others: [zoneOf(config)] } : { written: stated, others: [] };
    const common = { zones, setOnce: ['date_created'] };
    this.tasks = {
      ...common,
      name: new Name('django_celery_results_taskresult'),
      key: 'task_id',
      // An update leaves these columns unchanged if it has no value for them, as when a revoke is stored without the
      // task's message. Differs from Celery, which clears them.
      keptIfNull: ['date_started', 'task_name', 'task_args', 'task_kwargs', 'worker', 'periodic_task_name'],
    };
    this.groups = { ...common, name: new Name('django_celery_results_groupresult'), key: 'group_id' };
  }

  async resultFormat(): Promise<ResultFormat> {
    return 'serializer';
  }

  taskRow(record: ResultRecord, _format: ResultFormat, serializer: string | undefined): Cells {
    const extended = this.#isExtended ? record.extended : undefined;
    const encode = (value: unknown): string | null =>
      value === null || value === undefined ? null : asText(this.#codec.encode(value, serializer));
    const now = new Date();
    return {
      task_id: record.taskId,
      status: record.state,
      ...contentOf(this.#codec.encodeResult(record, serializer), now),
      date_started: record.state === STARTED ? now : null,
      // The traceback is always stored. Differs from django-celery-results 2.6, which stores it only if
      // `result_extended` is set.
      traceback: fitToColumn(record.traceback),
      meta: encode({ children: record.children ?? [] }),
      task_name: fitToColumn(extended?.name, 255),
      // Store the message's display strings (`argsrepr`, `kwargsrepr`) if it has them. A sender sets those to mask
      // secrets in the real arguments, which should then stay out of the database.
      task_args: encode(extended?.argsrepr ?? extended?.args),
      task_kwargs: encode(extended?.kwargsrepr ?? extended?.kwargs),
      worker: fitToColumn(extended?.worker, 100),
      periodic_task_name: fitToColumn(extended?.periodicTaskName, 255),
    };
  }

  async readTask(row: Row, loadJson?: LoadJson): Promise<TaskMeta> {
    const status = stringColumn(row, 'status') ?? '';
    const meta = await this.#decode(row, 'meta');
    const { children = null, ...extra } = isPlainObject(meta) ? meta : {};
    const name = stringColumn(row, 'task_name');
    if (name !== null) {
      // Fall back to the raw string, because older django-celery-results versions stored the arguments as plain text.
      const lenient = (column: string): Promise<unknown> =>
        this.#decode(row, column).catch(() => stringColumn(row, column));
      const [args, kwargs] = [await lenient('task_args'), await lenient('task_kwargs')];
      Object.assign(extra, { name, args, kwargs, worker: stringColumn(row, 'worker') });
    }
    return metaOfRow(row, await this.#decode(row, 'result', status, loadJson), children, extra);
  }

  groupRow(groupId: string, tuple: ResultTuple): Cells {
    return { group_id: groupId, ...contentOf(this.#codec.encode(tuple), new Date()) };
  }

  readGroup(row: Row): Promise<unknown> {
    return this.#decode(row, 'result', SUCCESS);
  }

  async #decode(row: Row, column: string, state?: string, loadJson?: LoadJson): Promise<unknown> {
    const text = stringColumn(row, column);
    if (text === null || text === '') return null;
    const data = Buffer.from(text, stringColumn(row, 'content_encoding') === 'binary' ? 'base64' : 'utf8');
    // If the application created the row before the task ran, `content_type` can be empty. Assume the configured result
    // serializer then.
    return this.#codec.decode(data, stringColumn(row, 'content_type') || this.#codec.contentType, state, loadJson);
  }
}

function contentOf(payload: EncodedPayload, now: Date): Cells {
  return {
    content_type: payload.contentType,
    content_encoding: payload.contentEncoding,
    result: asText(payload),
    date_created: now,
    date_done: now,
  };
}

function asText({ data, contentEncoding }: EncodedPayload): string {
  return contentEncoding === 'binary' ? Buffer.from(data).toString('base64') : data.toString();
}
