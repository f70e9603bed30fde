/**
 * Shows a failed job as RESUMED once another job has resumed or restarted it, so that it leaves the lists of failures as a
 * rerun task does. No event reports that, and a Python manager can do it too, so the job's record is read. The other failed jobs
 * are marked, because they cannot be rerun.
 */
import type { TaskRecord } from '../../features/history/record.ts';
import { explained } from '../../features/history/verdict.ts';
import { FIELD } from '../../features/jobs/store/format/record.ts';
import { withTimeout } from '../../util/async/with-timeout.ts';
import { jobStoreOf, type OperationsPorts } from '../base/ports.ts';

/** The history stays readable if the result backend is unreachable. */
const MAX_READ_MS = 2000;

type Fate = 'resumed' | 'restarted' | 'still-failed' | 'no-job';

type ListedTask = Pick<TaskRecord, 'id' | 'state' | 'atMs'>;

export class ContinuedJobs {
  readonly #ports: () => OperationsPorts;
  /** The fate of each failed job, by its failure. Only the jobs that are still failed are read again. */
  readonly #fates = new Map<string, Fate>();

  constructor(ports: () => OperationsPorts) {
    this.#ports = ports;
  }

  /** @param isWhole - true if these are all tasks of the history, so that any others can be forgotten */
  async apply<Task extends ListedTask>(tasks: readonly Task[], isWhole = true): Promise<Task[]> {
    const failed = tasks.filter(hasFailed);
    if (isWhole && this.#fates.size > 2 * failed.length) this.#fates.clear();
    const open = failed.filter((task) => (this.#fates.get(keyOf(task)) ?? 'still-failed') === 'still-failed');
    if (open.length > 0) await withTimeout(MAX_READ_MS, this.#read(open));
    return tasks.map((task) => {
      const fate = hasFailed(task) ? this.#fates.get(keyOf(task)) : undefined;
      if (fate === 'still-failed') return { ...task, isJob: true };
      return fate === undefined || fate === 'no-job' ? task : { ...task, state: 'RESUMED', ...explained(fate) };
    });
  }

  async #read(tasks: readonly ListedTask[]): Promise<void> {
    const store = await jobStoreOf(this.#ports());
    if (store === null) return;
    const { redis, keys } = store;
    const [links, counts] = await Promise.all([
      redis.pipeline(tasks.map(({ id }) => ['HMGET', keys.record(id), FIELD.resumedAs, FIELD.restartedAs])),
      redis.pipeline(tasks.map(({ id }) => ['EXISTS', keys.meta(id), keys.legacyMeta(id)])),
    ]);
    for (const [at, task] of tasks.entries()) {
      const [resumedAs, restartedAs] = [links[at]].flat();
      const link =
        typeof resumedAs === 'string' ? 'resumed' : typeof restartedAs === 'string' ? 'restarted' : undefined;
      this.#fates.set(keyOf(task), link ?? (counts[at] === 0 ? 'no-job' : 'still-failed'));
    }
  }
}

const hasFailed = ({ state }: ListedTask): boolean => state === 'FAILURE' || state === 'LOST';
const keyOf = ({ id, atMs }: ListedTask): string => `${atMs} ${id}`;
