/** Finds the runs that start from the top although their job has reported progress, which its author may take for a position. */
import { readJobMessage } from '../../../protocol/job-message.ts';
import { isLaterAttempt } from '../../../protocol/origin.ts';
import { loads } from '../../../protocol/serializers/json.ts';
import { withTimeout } from '../../../util/async/with-timeout.ts';
import type { Request } from '../../../worker/request/request.ts';
import { isEmptyCheckpoint } from '../store/format/checkpoint-format.ts';
import { STEP_COUNT } from '../store/format/journal-fields.ts';
import type { WorkerFinishPorts } from './finish-stored.ts';

/** The answer only selects a log line, so it must not hold up the job. */
const MAX_WAIT_MS = 2000;

/** Resolves to the warning for a run that starts over, and never rejects. Returns undefined for a first run. */
export function startOverWarning(request: Request, ports: WorkerFinishPorts): Promise<string | undefined> | undefined {
  const { id, name, headers, kwargs, deliveryInfo } = request;
  const { originalJobId } = readJobMessage(headers.custom, kwargs);
  const isLater = deliveryInfo.redelivered || isLaterAttempt(headers, headers.custom);
  if (!isLater && originalJobId === null) return undefined;
  // Such a job continues from its progress. Without a checkpoint, it has only stopped before its first save.
  if (request.type.definition.options.checkpointOnProgress === true) return undefined;
  const { store, backend } = ports;
  let warning: string | undefined;
  const check = async (): Promise<void> => {
    const [checkpoint, hasSteps] = await store.redis.pipeline([
      ['GET', store.keys.checkpoint(id)],
      ['HEXISTS', store.keys.results(id), STEP_COUNT],
    ]);
    if (hasSteps === 1 || (typeof checkpoint === 'string' && !isEmptyCheckpoint(checkpoint))) return;
    // A crash leaves the progress in the task's state, and any other end in the job's record.
    const [state, { record }] = await Promise.all([
      backend.fetch(id),
      store.readOne(isLater ? id : (originalJobId ?? id)),
    ]);
    const reported = state.status === 'PROGRESS' ? state.result : loads(record?.lastProgress ?? 'null');
    const { current = 0, total = 0 } = (reported ?? {}) as { current?: number; total?: number };
    if (current > 0 && current !== total)
      warning = `Job ${name}[${id}] starts over, because it has no checkpoint or steps. It had reported ${current} of ${total}, but progress is only shown. To continue from there, save a checkpoint, or set checkpointOnProgress`;
  };
  return withTimeout(MAX_WAIT_MS, check()).then(() => warning);
}
