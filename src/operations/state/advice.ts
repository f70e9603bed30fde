/** Says what the user can do about the facts that `app.why()` collected. The console has buttons and links instead. */
import { failedPartOf } from '../../protocol/exceptions.ts';
import { FAILURE, PENDING } from '../../protocol/states.ts';
import type { WaitingStep } from '../../protocol/waits.ts';
import { withCommand } from '../../util/values/command-advice.ts';
import type { Blocker, Facts, WaitsFor } from './task-location.ts';

export type Of<Kind> = Extract<WaitsFor, { kind: Kind }>;

/** Only the message of the earlier step names such a task, and a Python worker acknowledges it early by default. */
const UNSEEN_MEMBER =
  'a later step of a chain or chord whose earlier step runs on a Python worker without acks_late (see celeriac inspect active)';

const MOVED_TASK =
  'If you have moved the task, load its module in a celeriac worker, and set isWritten in its skeleton';

export const UNSTORED_ADVICE =
  "Give the called task's workers the same result_backend, and declare that task with ignore_result=False. Then cancel and restart the job, or send the task that waits again";

export const NO_OUTCOME_ADVICE =
  'Let the called task return or throw, instead of ending with Ignore or Reject. Then cancel and restart the job, or send the task that waits again';

/** Returns the advice for a suspended task, from the first of its steps that wait. */
export function waitAdvice(id: string, { kind, name, taskId = '' }: WaitingStep): string | null {
  if (kind === 'call') return whyAdvice(taskId);
  return kind === 'value'
    ? `Send the value: celeriac jobs send ${id} '${name.replaceAll("'", String.raw`'\''`)}' JSON`
    : null;
}

export function advice(facts: Facts): string | null {
  const { taskId, place, queue, waitsFor, consumers, worker, deadLetter, resumedAs, state, taskState, gaveUp } = facts;
  if (facts.blockedBy !== undefined) return blockerAdvice({ ...facts, blockedBy: facts.blockedBy });
  if (consumers?.length === 0 && waitsFor?.kind !== 'queue-resume' && place !== 'paused')
    return `Start a worker with -Q ${queue ?? ''}`;
  switch (waitsFor?.kind) {
    case 'consumer':
      if (waitsFor.needs === undefined)
        return `Start a celeriac worker with -Q ${queue ?? ''}. To leave the task to Python, which ignores limits: celeriac recover`;
      return (
        `Start such a worker with -Q ${queue ?? ''}. If one runs, it is too busy to reply` +
        (waitsFor.needs === 'python' && waitsFor.isUnreadable !== true ? `. ${MOVED_TASK}` : '')
      );
    case 'queue-resume':
      return `Resume the queue: celeriac queues resume ${queue ?? ''}`;
    case 'job-resume':
      return `Resume it: celeriac jobs resume ${taskId}`;
    case 'recovery':
      return worker?.isAlive === false
        ? `A running worker recovers it: within seconds from a celeriac worker, after the visibility timeout from a Python worker. To requeue it now: celeriac tasks rerun ${taskId}`
        : `Check ${worker === null ? 'the Python workers. If one' : 'that worker. If it'} is dead, another worker restores the message after the visibility timeout`;
    case 'limit':
      return limitAdvice(waitsFor, facts.taskName);
    case 'slot':
      return waitsFor.isUnconfirmed === true
        ? 'The reason is not reported. Usually all slots are busy, or a rate_limit applies. Wait, or add workers or slots'
        : 'Wait, or add workers or slots';
    case 'unique':
      return waitsFor.holder === null ? null : whyAdvice(waitsFor.holder);
    case 'task':
      return whyAdvice(waitsFor.taskId);
    case 'chord':
      return chordAdvice(waitsFor);
    default:
  }
  if (worker?.isAlive === null && (place === 'reserved' || place === 'running'))
    return 'Check that worker. It is too busy to reply, has lost its connection, or has died';
  const successor = resumedAs ?? facts.restartedAs;
  if (successor !== undefined) return whyAdvice(successor);
  if (deadLetter !== null) return `Remove the cause, then: celeriac dead-letter requeue ${deadLetter.id}`;
  if (place === 'ended' && taskState === FAILURE && facts.exception?.startsWith('NotRegistered(') === true)
    return 'Deploy the task that the error names to all workers of its queue, and list its module in the setting imports. Then send the call again as a new task';
  // A rerun of a kept message leaves no flag, so the result may also have been ignored, or have expired.
  if (place === 'ended' && taskState === FAILURE && state === PENDING)
    return `See the error: celeriac tasks show ${taskId}. If a rerun was interrupted, repeat it: celeriac tasks rerun ${taskId}`;
  if (place === 'ended' && taskState === FAILURE)
    return `See the error: celeriac ${state === FAILURE ? 'result' : 'tasks show'} ${taskId}`;
  if (place === 'ended' && taskState === 'IGNORED') return `If it replaced itself, it may now be ${UNSEEN_MEMBER}`;
  if (place !== 'unknown' || facts.reason === 'purged') return null;
  if (gaveUp.length > 0) return 'Search further with a higher --max-messages';
  if (taskState === 'LOST')
    return `The task is lost: send it again (celeriac tasks rerun ${taskId}) or give it up (celeriac queues revoke ${taskId}). A chord that waits for it fails after the revoke, and also after the rerun if a Python worker has lost it. With acks_late, a task survives the death of its worker`;
  if (taskState !== null)
    return `How it ended is not known. If it replaced itself, it may now be ${UNSEEN_MEMBER}. Check whether it did its work before you send it again`;
  return `Check the id and the URL of Redis. The task may be ${UNSEEN_MEMBER}. It may also be purged or lost, or its result may be ignored or expired`;
}

/** A task that has not been sent, with the task that holds it up. */
export type HeldUp = Pick<Facts, 'waitsFor' | 'exception'> & { readonly blockedBy: Blocker };

/** Returns null unless a chord has counted a failure. Once it has ended, a resume or rerun of the blocker does not send its body. */
function failedChordAdvice(
  { blockedBy: { taskId, state, isJob }, waitsFor, exception }: HeldUp,
  look: string,
): string | null {
  const part = failedPartOf(exception ?? '');
  if (part === taskId) return 'The chord stays failed, whatever becomes of that part. Send the chord again';
  if (state === FAILURE && waitsFor?.kind === 'chord')
    return `Send the chord again, or repeat that part before the others have ended: celeriac ${isJob ? 'jobs resume' : 'tasks rerun'} ${taskId}`;
  // The blocker may be inside the part, or may itself have thrown the error of another chord.
  return part === null ? null : look;
}

function blockerAdvice(task: HeldUp): string {
  const { taskId, place, state, isJob, restartedAs } = task.blockedBy;
  const final = failedChordAdvice(task, whyAdvice(taskId));
  if (final !== null) return final;
  if (restartedAs !== undefined)
    return `Send the rest of the workflow as new tasks once the new job has succeeded: celeriac why ${restartedAs}`;
  if (place === 'ended' && state === 'REVOKED')
    return `The workflow does not go on after that ${isJob ? 'job, even if you restart it' : 'task'}. Send the workflow again`;
  if (place === 'paused') return `Resume that job: celeriac jobs resume ${taskId}`;
  if (state !== FAILURE) return whyAdvice(taskId);
  return isJob
    ? `Resume that job, which continues its chain: celeriac jobs resume ${taskId}`
    : `Run that task again: celeriac tasks rerun ${taskId}`;
}

/**
 * Returns the advice after an action was refused on a task that is held up.
 * @param verb - the action, as in `celeriac jobs <verb>`, or `rerun`
 */
export function refusalAdvice(task: HeldUp, verb: string): string {
  const { taskId, place, state, isJob, restartedAs } = task.blockedBy;
  const look = withCommand('Look at that task', `celeriac why ${taskId}`);
  const final = failedChordAdvice(task, look);
  if (final !== null) return final;
  if (restartedAs !== undefined) return withCommand('Look at the new job', `celeriac why ${restartedAs}`);
  const isPaused = place === 'paused';
  if (isJob && (state === FAILURE || (isPaused && ['pause', 'rerun'].includes(verb))))
    return withCommand('To go on, resume that job', `celeriac jobs resume ${taskId}`);
  if (state === FAILURE) return withCommand('Run that task again', `celeriac tasks rerun ${taskId}`);
  if (!isJob && place === 'queued') return queuedAdvice(taskId, verb);
  return isJob && place !== 'ended' && (isPaused || !['resume', 'restart', 'rerun'].includes(verb))
    ? withCommand('Use the id of that job', `celeriac jobs ${verb} ${taskId}`)
    : look;
}

/** Returns the advice after an action was refused because a queued task is not registered as a job. */
export function queuedAdvice(taskId: string, verb: string): string {
  const action =
    verb === 'cancel'
      ? withCommand('To keep it from running, revoke it', `celeriac queues revoke ${taskId}`)
      : withCommand('See what it waits for', `celeriac why ${taskId}`);
  return `If the queued task is a job, the actions on jobs work once a worker has received it. ${action}`;
}

function limitAdvice(
  { reason, name, concurrency, holders: [holder], postponedUntil }: Of<'limit'>,
  taskName: string | null,
): string {
  if (reason === 'token') return `Wait, or raise the rate: celeriac control rate_limit ${taskName ?? 'TASK'} RATE`;
  if (reason === 'unsorted')
    return 'Wait. If that worker has died, another worker recovers the message within 30 seconds';
  if (postponedUntil !== undefined)
    return `Wait, or lift the postponement of all keys, which also restores the limit in the code: celeriac control limit ${name} reset`;
  // A concurrency of 1 keeps tasks apart or in order, which a higher one would not.
  if (holder?.taskId != null && (holder.state === 'reserved' || concurrency === 1)) return whyAdvice(holder.taskId);
  return `Wait, or raise the limit: celeriac control limit ${name} ${concurrency === null ? 'rate' : 'concurrency'} VALUE`;
}

function chordAdvice({ size, ended, missing: [part] }: Of<'chord'>): string {
  if (part !== undefined) return whyAdvice(part.taskId);
  if (ended >= (size ?? 0)) return 'Ask again in a moment';
  return (
    'A part that cannot be found runs on a Python worker without task_track_started (see celeriac inspect active), was not sent yet, ' +
    'is beyond --max-messages in its queue, or is lost, as when a Python worker did not have its task. Send the chord again only if a part is lost: that repeats all of its parts'
  );
}

function whyAdvice(taskId: string): string {
  return `Look at that task: celeriac why ${taskId}`;
}

/** Returns the advice for a job that was lost, or has failed without a stored result. */
export function continueJobAdvice(
  id: string,
  job: { readonly isLost: boolean; readonly hasSavedWork: boolean },
): string {
  const action = job.hasSavedWork
    ? `Resume the job, which keeps its finished work: celeriac jobs resume ${id}`
    : `Restart the job: celeriac jobs restart ${id}`;
  return job.isLost ? action : `See the error: celeriac tasks show ${id}. ${action}`;
}
