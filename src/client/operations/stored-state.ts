/**
 * Reads a task's Celery state from the result backend. For a job (a task that can be paused and resumed), also reads
 * the job's status.
 */
import { DecodeError } from '../../errors.ts';
import { factsOf } from '../../jobs/facts.ts';
import { jobKeysAt } from '../../jobs/keys.ts';
import { statusOf } from '../../jobs/status.ts';
import { JobStore } from '../../jobs/store.ts';
import { READY_STATES, STARTED } from '../../protocol/states.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';
import type { OperationsPorts } from './ports.ts';

export interface StoredState {
  /** The task's Celery state, or null if there is no result backend or the stored value cannot be decoded. */
  readonly state: string | null;
  readonly taskName: string | null;
  readonly hasEnded: boolean;
  readonly isPaused: boolean;
  readonly resumedAs: string | null;
  /** Node name of the worker that stored the STARTED state, if that is the current state. */
  readonly startedBy: string | null;
}

const NO_STATE: StoredState = {
  state: null,
  taskName: null,
  hasEnded: false,
  isPaused: false,
  resumedAs: null,
  startedBy: null,
};

export async function storedState(ports: OperationsPorts, id: string): Promise<StoredState> {
  const backend = await ports.backend();
  if (!backend.isEnabled) return NO_STATE;
  const meta = await backend.fetch(id).catch((error: unknown) => {
    if (error instanceof DecodeError) return null;
    throw error;
  });
  if (meta === null) return NO_STATE;
  const job =
    backend.redis === null
      ? null
      : await new JobStore(backend.redis, await jobKeysAt(backend.redis, ports.config)).readOne(id);
  const status = job === null ? null : statusOf(factsOf(job, meta, null), Date.now());
  const { status: state, result, extra } = meta;
  return {
    state,
    taskName: textOrNull(extra['name']) ?? textOrNull(job?.meta?.task_name),
    hasEnded: READY_STATES.has(state) || ['completed', 'failed', 'cancelled', 'resumed'].includes(status ?? ''),
    isPaused: status === 'paused',
    resumedAs: job?.record?.resumedAs ?? null,
    startedBy: state === STARTED && isObjectNotArray(result) ? textOrNull(result['hostname']) : null,
  };
}
