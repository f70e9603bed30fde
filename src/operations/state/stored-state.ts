/**
 * Reads a task's Celery state from the result backend. For a job (a task that can be paused and resumed), also reads
 * the job's status.
 */
import { MAX_TEXT_LENGTH } from '../../features/history/changes.ts';
import { maskedText } from '../../util/values/masked-text.ts';
import type { HistoryState } from '../../features/history/record.ts';
import { isRevokeReason, type StateReason } from '../../features/history/verdict.ts';
import { factsOf } from '../../features/jobs/store/lifecycle/facts.ts';
import { statusOf, type JobStatus } from '../../features/jobs/store/format/status.ts';
import type { StoredJob } from '../../features/jobs/store/access/store.ts';
import { exceptionRepr, storedException } from '../../protocol/exceptions.ts';
import type { TaskMeta } from '../../protocol/result-meta.ts';
import { FAILURE, IGNORED, READY_STATES, REVOKED, STARTED } from '../../protocol/states.ts';
import { parseIso8601 } from '../../protocol/values/iso8601.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';
import { jobStoreOf, type OperationsPorts } from '../base/ports.ts';

export interface StoredState {
  /** The task's Celery state, or null if there is no result backend or the stored value cannot be decoded. */
  readonly state: string | null;
  readonly taskName: string | null;
  /** Set if the task has ended, or is a job that was paused. */
  readonly outcome: HistoryState | null;
  readonly doneAtMs: number | null;
  /** The error of a failed task, with secrets masked. */
  readonly exception: string | null;
  /** Why the task is REVOKED, unless it was simply revoked. */
  readonly revokeReason: StateReason | null;
  /** True if celeriac has a record of it as a job. */
  readonly isJob: boolean;
  readonly resumedAs: string | null;
  /** A restart of a paused job replaces it as a resume does, so `resumedAs` then has the same id. */
  readonly restartedAs?: string | null;
  /** The job that this one resumes, while it waits for that job to stop. */
  readonly awaitedJob?: string | null;
  /** Node name of the worker that stored the STARTED state, if that is the current state. */
  readonly startedBy: string | null;
  /** Node name of the worker that stored the state. Needs `result_extended`. */
  readonly worker: string | null;
  readonly groupId: string | null;
  readonly parentId: string | null;
}

type Ports = Pick<OperationsPorts, 'backend' | 'config' | 'flags'>;

const NO_STATE: StoredState = {
  state: null,
  taskName: null,
  outcome: null,
  doneAtMs: null,
  exception: null,
  revokeReason: null,
  isJob: false,
  resumedAs: null,
  startedBy: null,
  worker: null,
  groupId: null,
  parentId: null,
};

const JOB_OUTCOMES: Readonly<Partial<Record<JobStatus, HistoryState>>> = {
  paused: 'PAUSED',
  resumed: 'RESUMED',
  completed: 'SUCCESS',
  failed: 'FAILURE',
  cancelled: 'REVOKED',
};
/** Number of results that are in memory at once. A result can be large. */
const CHUNK = 100;

export async function storedState(ports: Ports, id: string): Promise<StoredState> {
  return (await storedStates(ports, [id])).get(id) ?? NO_STATE;
}

export async function storedStates(ports: Ports, ids: readonly string[]): Promise<Map<string, StoredState>> {
  const states = new Map(ids.map((id) => [id, NO_STATE]));
  const backend = await ports.backend();
  if (!backend.isEnabled || ids.length === 0) return states;
  const store = await jobStoreOf(ports);
  for (let from = 0; from < ids.length; from += CHUNK) {
    const chunk = ids.slice(from, from + CHUNK);
    const [metas, jobs] = await Promise.all([backend.fetchMany(chunk), store?.read(chunk)]);
    for (const [at, meta] of metas.entries())
      if (!(meta instanceof Error)) states.set(chunk[at] as string, stateOf(meta, jobs?.[at], ports));
  }
  const expired = ids.filter((id) => states.get(id)?.revokeReason === 'expired');
  const revoked = await ports.flags.read('revoked', expired);
  for (const id of revoked.keys()) states.set(id, { ...(states.get(id) as StoredState), revokeReason: null });
  return states;
}

function stateOf(meta: TaskMeta, job: StoredJob | undefined, { config }: Ports): StoredState {
  const { status: state, result, extra, groupId, parentId, dateDone } = meta;
  const status = job === undefined ? null : statusOf(factsOf(job, meta, null), Date.now());
  const ready = READY_STATES.has(state) ? (state as HistoryState) : null;
  const error = state === FAILURE ? storedException(result) : null;
  const cause = state === REVOKED ? [storedException(result)?.exc_message].flat()[0] : null;
  return {
    state,
    taskName: textOrNull(extra['name']) ?? textOrNull(job?.meta?.task_name),
    outcome: state === IGNORED ? 'IGNORED' : ((status === null ? null : JOB_OUTCOMES[status]) ?? ready),
    doneAtMs: dateDone === null ? null : (parseIso8601(dateDone)?.epochMs ?? null),
    exception: error === null ? null : maskedText(exceptionRepr(error), MAX_TEXT_LENGTH, config.celeriacSecretNames),
    revokeReason: isRevokeReason(cause) ? cause : null,
    isJob: job?.record != null,
    resumedAs: job?.record?.resumedAs ?? null,
    restartedAs: (job?.record?.restarts === true ? job.record.resumedAs : job?.record?.restartedAs) ?? null,
    awaitedJob: job?.record?.waitsSinceMs == null ? null : job.record.resumes,
    startedBy: state === STARTED && isObjectNotArray(result) ? textOrNull(result['hostname']) : null,
    worker: textOrNull(extra['worker']),
    groupId,
    parentId,
  };
}
