/**
 * Reruns a failed or lost task with the same id. The result backend and the broker cannot be changed atomically, so the
 * order of the writes makes sure that the task is either sent or can still be rerun:
 *
 *   action                                        if the client dies after it
 *   1 take the rerun lock, and plan the rerun     the lock expires
 *   2 delete a lost run's record or fail a chord  the same
 *   3 mark a rerun from a result as unsent        the same
 *   4 reset the results to PENDING                the kept message, or the flag, shows that it can still be rerun
 *   5 push, and delete the kept message or flag   it is sent; this is one script
 *   6 make its open chords wait for it again      nothing is left to do. Before it, they can still fail
 */
import { FailedResults } from '../../backend/failed-results.ts';
import { RedisReplyError } from '../../errors.ts';
import { announceSend } from '../../features/history/announced-sends.ts';
import { RerunLock } from '../../features/history/rerun-lock.ts';
import type { RerunReply } from '../../features/history/scripts.ts';
import type { ArgumentChanges } from './rerun-arguments.ts';
import { planRerun, refuse, type RequeuePlan, type RerunPlan, type RerunPorts } from './rerun-plan.ts';
import { savedWork } from '../state/saved-work.ts';
import { UNKNOWN_CALL } from '../../backend/progress.ts';
import { callOf, readCall } from '../../features/jobs/store/format/call.ts';
import { Progress } from '../../features/jobs/store/journal/call-progress.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import { jobKeys } from '../../features/jobs/store/format/keys.ts';

/** Options for rerunning a failed or lost task, including changes to its arguments. */
export interface RerunOptions extends ArgumentChanges {
  /** Called with the task's name before anything is changed. Throw an error to cancel the rerun. */
  readonly check?: ((taskName: string) => void) | ((taskName: string) => Promise<void>) | undefined;
  /**
   * The task's value for each header in `celeriac_scope_headers`, or null for one that it did not have. Required if only
   * its result is stored. A task that is known to have another scope is refused.
   */
  readonly scope?: Readonly<Record<string, unknown>> | undefined;
  /** If true, only checks that the task can be rerun and returns the notes. Nothing is changed or sent. */
  readonly dryRun?: boolean | undefined;
}

/** A failed or lost task that was sent again under its id. */
export interface Rerun {
  /** The task's id, as in `AsyncResult.id`. */
  readonly taskId: string;
  /** The task's registered name. */
  readonly taskName: string;
  /** Caveats about this rerun, such as that a chord's body or callbacks will not run. */
  readonly notes: readonly string[];
}

const SENT_BY_ANOTHER = 'another client has just sent it';
const STEPS_NOTE = 'It starts over: its finished steps run again, and the tasks that they had called are called anew.';
const NOT_REQUEUED = 'its message could not be requeued. It may have just been recovered';

export async function rerun(ports: RerunPorts, taskId: string, options: RerunOptions): Promise<Rerun> {
  const prepare = async (): Promise<RerunPlan | RequeuePlan> => {
    const plan = await planRerun(ports, taskId, options);
    await options.check?.(plan.taskName);
    if ('requeue' in plan || (await savedWork(ports, taskId)) !== 'steps') return plan;
    return { ...plan, notes: [...plan.notes, STEPS_NOTE] };
  };
  const { taskName, notes } = await (options.dryRun === true ? prepare() : prepareAndSend(ports, taskId, prepare));
  return { taskId, taskName, notes };
}

async function prepareAndSend(
  ports: RerunPorts,
  taskId: string,
  prepare: () => Promise<RerunPlan | RequeuePlan>,
): Promise<RerunPlan | RequeuePlan> {
  const lock = new RerunLock(ports.redis, ports.historyKeys, taskId);
  try {
    const waited = await lock.acquire();
    if (waited !== 'acquired') refuse(taskId, waited === 'sent' ? SENT_BY_ANOTHER : 'another client is sending it now');
    const plan = await prepare();
    await announceSend(ports.events, taskId);
    if ('requeue' in plan) return (await plan.requeue()) ? plan : refuse(taskId, NOT_REQUEUED);
    await plan.endLostRun?.();
    const backend = await ports.backend();
    const results = await FailedResults.read(backend, [taskId, ...plan.following], plan.staleState);
    await plan.publish(async (message) => {
      const unsentSeconds = plan.source.kind === 'result' ? ports.config.celeriacFailedMaxAge : 0;
      if (!(await lock.begin(unsentSeconds))) refuse(taskId, 'reading its failure took too long. Try again');
      if (backend.isEnabled) await discardSteps(ports, taskId, message.text.toString());
      await ports.flags.set('rerun', taskId, String(Date.now()));
      const reply = await sendAsPending(results, () => lock.send(message));
      if (reply !== 'sent') refuse(taskId, reply === 'dropped' ? 'its message has just been dropped' : SENT_BY_ANOTHER);
    });
    return plan;
  } finally {
    await lock.release();
  }
}

/** Deletes the steps that the rerun in this message would find. */
async function discardSteps({ config, backend }: RerunPorts, id: string, raw: string): Promise<void> {
  const call = await readCall(config, raw).then(
    (read) => callOf(config, read),
    () => UNKNOWN_CALL,
  );
  const { values } = await backend();
  const progress = new Progress({ id, keys: jobKeys(config), values: () => values, call: () => call });
  await progress.handOver().catch((error: unknown) => {
    // An application that uses no steps needs no access to the keys.
    if (!errorMessage(error).includes('NOPERM')) throw error;
  });
}

/**
 * Resets the results and sends the rerun. The failures are restored only if it is certain that no rerun is on its way.
 * If the connection to Redis is lost, that is unknown, and the results stay PENDING.
 */
export async function sendAsPending(results: FailedResults, send: () => Promise<RerunReply>): Promise<RerunReply> {
  await results.reset().catch(async (error: unknown) => {
    await results.restore();
    throw error;
  });
  const reply = await send().catch(async (error: unknown) => {
    if (error instanceof RedisReplyError) await results.restore();
    throw error;
  });
  if (reply === 'dropped') await results.restore();
  return reply;
}
