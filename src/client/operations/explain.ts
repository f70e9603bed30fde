/** Turns the facts that `app.why()` collected into two sentences: where the task is, and what the user can do. */
import type { SearchProgress } from '../../broker/places/search.ts';
import { isRevokeNote, PURGED_NOTE } from '../../history/revoke-notes.ts';
import { FAILURE, PENDING } from '../../protocol/states.ts';
import { cutText } from '../../util/values/cut-text.ts';
import { describeNeeded } from './needed-worker.ts';
import type { Facts, WaitsFor, Whereabouts } from './task-location.ts';

type Of<Kind> = Extract<WaitsFor, { kind: Kind }>;

/** Maximum number of a chord's unfinished header tasks that the summary lists by id. */
const MAX_LISTED_PARTS = 5;
const MAX_LISTED_HOLDERS = 3;
/** Maximum number of an error's characters in the summary. The field `exception` has more. */
const MAX_EXCEPTION_LENGTH = 200;
/** Only the message of the earlier step names such a task, and a Python worker acknowledges it early by default. */
const UNSEEN_STEP =
  'a later step of a chain or chord whose earlier step runs on a Python worker without acks_late (see celeriac inspect active)';

export function explain(facts: Facts, hasUnsentRerun: boolean): Pick<Whereabouts, 'summary' | 'advice'> {
  const { taskId, taskName, willBeDiscarded } = facts;
  const subject = `Task ${taskName === null ? taskId : `${taskName}[${taskId}]`}`;
  if (hasUnsentRerun)
    return {
      summary: `${subject} has failed, and a client has begun a rerun but has not sent it.`,
      advice: `Run it again: celeriac tasks rerun ${taskId}`,
    };
  if (willBeDiscarded === null)
    return { summary: `${subject} ${where(facts)}${reason(facts)}.`, advice: advice(facts) };
  const fate = willBeDiscarded === 'revoked' ? 'was revoked' : 'has expired';
  return { summary: `${subject} ${where(facts)}, but ${fate} and will not run.`, advice: null };
}

function where(facts: Facts): string {
  const { place, queue, ahead, worker, taskState, deadLetter, resumedAs, waitsFor, exception } = facts;
  const inQueue = queue === null ? '' : ` in queue "${queue}"`;
  const behind = ahead === null ? '' : ` with ${count(ahead, 'message')} ahead of it`;
  const name = worker === null ? 'a Python worker' : `worker ${worker.name}`;
  switch (place) {
    case 'queued':
      return `is${inQueue}${behind}`;
    case 'limited':
      return `is held back${inQueue}${behind}`;
    case 'scheduled':
      if (waitsFor?.kind === 'chord' || waitsFor?.kind === 'task') return 'has not been sent yet';
      return `is scheduled${inQueue}${worker === null ? '' : ` on ${name}`}`;
    case 'reserved':
      return worker === null
        ? 'was taken by a Python worker, and no responding worker lists it'
        : `was taken by ${name}${health(worker)}`;
    case 'running':
      return worker?.isAlive === true ? `runs on ${name}` : `was started by ${name}${health(worker)}`;
    case 'paused':
      return 'is a paused job';
    case 'dead-letter':
      return `is a dead letter${queue === null ? '' : ` of queue "${queue}"`}: ${deadLetter?.reason ?? ''}`;
    case 'ended':
      if (resumedAs !== null) return `was resumed as job ${resumedAs}`;
      if (isRevokeNote(facts.note)) return `has ended with state REVOKED: ${asClause(facts.note)}`;
      if (exception !== null) return `has ended with state FAILURE: ${shorten(exception)}`;
      return taskState === 'IGNORED'
        ? 'has ended without an outcome, as after Ignore or replace'
        : `has ended with state ${taskState ?? 'unknown'}`;
    case 'unknown':
      return notFound(facts);
  }
}

function asClause(sentence: string): string {
  return sentence.charAt(0).toLowerCase() + sentence.slice(1, -1);
}

function shorten(exception: string): string {
  return exception.length > MAX_EXCEPTION_LENGTH ? `${cutText(exception, MAX_EXCEPTION_LENGTH)} [...]` : exception;
}

function health(worker: Facts['worker']): string {
  if (worker?.isAlive === true) return '';
  return worker?.isAlive === false ? ', which is dead' : ', which does not reply';
}

function notFound({ worker, state, taskState, note, gaveUp }: Facts): string {
  if (note === PURGED_NOTE) return 'was purged from its queue';
  if (gaveUp.length > 0) return `was not found before the search gave up ${gaveUp.map(describeProgress).join(' and ')}`;
  if (worker !== null && taskState === 'LOST') return `was lost: worker ${worker.name} died while it ran the task`;
  if (worker !== null)
    return `was started by worker ${worker.name}, which ${worker.isAlive === true ? 'no longer has it' : 'is gone'}`;
  const stored = state === null || state === 'PENDING' ? 'no state is stored' : `its last state was ${state}`;
  return `has no message in Redis, no worker lists it, and ${stored}`;
}

/** Describes how far a search got, such as `after 1,000 messages of queue "celery"`. Also used for progress output. */
export function describeProgress({ place, queue, looked }: SearchProgress): string {
  const among = place === 'dead-letter' ? 'the dead letters' : 'the unacknowledged messages';
  return `after ${count(looked, 'message')} of ${queue === null ? among : `queue "${queue}"`}`;
}

function reason({ waitsFor, consumers }: Facts): string {
  switch (waitsFor?.kind) {
    case 'consumer':
      return waitsFor.needs === undefined
        ? ', and no responding worker consumes this queue'
        : `, and waits for ${describeNeeded(waitsFor.needs)}: it is not registered on ${consumers?.join(', ') ?? ''}`;
    case 'slot':
      if (waitsFor.isUnconfirmed === true)
        return consumers === null ? ', and has not started yet' : `, and waits to be taken by ${consumers.join(', ')}`;
      return `, and waits for a free slot${consumers === null ? '' : ` on ${consumers.join(', ')}`}`;
    case 'time':
      return waitsFor.until > new Date()
        ? `, and waits until ${waitsFor.until.toISOString()}`
        : `, has been due since ${waitsFor.until.toISOString()}, and has not started yet`;
    case 'queue-resume':
      return ', and the queue is paused';
    case 'turn':
      return `, and waits for ${waitsFor.key === null ? 'its turn' : `the turn of key "${waitsFor.key}"`}`;
    case 'limit':
      return `, and waits for ${limit(waitsFor)}`;
    case 'unique':
      if (waitsFor.isJoined === true)
        return `, and waits for the outcome of task ${waitsFor.holder}, which it has joined under the unique key "${waitsFor.key}"`;
      return `, and waits for the unique key "${waitsFor.key}"${waitsFor.holder === null ? '' : `, which task ${waitsFor.holder} has`}`;
    case 'task':
      return `: it follows task ${waitsFor.taskId}`;
    case 'chord':
      return `: ${chord(waitsFor)}`;
    case 'job-resume':
    case 'recovery':
    case undefined:
      return '';
  }
}

function limit({ reason, name, key, concurrency, running, reserved, holders, rate }: Of<'limit'>): string {
  if (reason === 'token') return 'a worker with a free slot whose rate_limit lets it start';
  if (reason === 'unsorted') return 'an earlier message that a worker has taken, and that may have the same key';
  const named = (state: 'running' | 'reserved', total: number): string => {
    const ids = holders.flatMap((holder) => (holder.state === state && holder.taskId !== null ? [holder.taskId] : []));
    const listed = ids.slice(0, MAX_LISTED_HOLDERS);
    const more = total > listed.length ? ` and ${total - listed.length} more` : '';
    return listed.length === 0 ? '' : `${total === 1 ? 'task' : 'tasks'} ${listed.join(', ')}${more}`;
  };
  const [runningTasks, reservedTasks] = [named('running', running), named('reserved', reserved)];
  const allows = [
    ...(concurrency === null ? [] : [`${running} of ${concurrency} running`]),
    ...(reserved === 0 ? [] : [`${reserved} reserved${reservedTasks && ` for ${reservedTasks}`}`]),
    ...(rate === null ? [] : [`rate ${rate}`]),
  ];
  const usedBy = runningTasks && `, used by ${runningTasks}`;
  return `limit "${name}"${key === null ? '' : ` of key "${key}"`} (${allows.join(', ')})${usedBy}`;
}

function limitAdvice({ reason, name, concurrency, holders: [holder] }: Of<'limit'>, taskName: string | null): string {
  if (reason === 'token') return `Wait, or raise the rate: celeriac control rate_limit ${taskName ?? 'TASK'} RATE`;
  if (reason === 'unsorted')
    return 'Wait. If that worker has died, another worker recovers the message within 30 seconds';
  // A concurrency of 1 keeps tasks apart or in order, which a higher one would not.
  if (holder?.taskId != null && (holder.state === 'reserved' || concurrency === 1)) return whyAdvice(holder.taskId);
  return `Wait, or raise the limit: celeriac control limit ${name} ${concurrency === null ? 'rate' : 'concurrency'} VALUE`;
}

function chord({ groupId, size, ended, missing }: Of<'chord'>): string {
  const named = missing
    .slice(0, MAX_LISTED_PARTS)
    .map(
      ({ taskId, place, state }) =>
        `${taskId} (${state === 'LOST' || state === 'IGNORED' ? state.toLowerCase() : place})`,
    );
  const notFoundCount = size === null ? 0 : size - ended - missing.length;
  if (missing.length > MAX_LISTED_PARTS) named.push(`${missing.length - MAX_LISTED_PARTS} more`);
  if (notFoundCount > 0) named.push(`${count(notFoundCount, 'part')} that cannot be found`);
  const progress = size === null ? '' : ` has ${ended} of ${size} parts and`;
  return `chord ${groupId}${progress} ${named.length === 0 ? 'is being completed' : `waits for ${named.join(', ')}`}`;
}

function chordAdvice({ size, ended, missing: [part] }: Of<'chord'>): string {
  if (part !== undefined) return whyAdvice(part.taskId);
  if (ended >= (size ?? 0)) return 'Ask again in a moment';
  return (
    'A part that cannot be found runs on a Python worker without task_track_started (see celeriac inspect active), was not sent yet, ' +
    'is beyond --max-messages in its queue, or is lost. Send the chord again only if a part is lost: that repeats all of its parts'
  );
}

function advice(facts: Facts): string | null {
  const { taskId, place, queue, waitsFor, consumers, worker, deadLetter, resumedAs, state, taskState, gaveUp } = facts;
  if (consumers?.length === 0 && waitsFor?.kind !== 'queue-resume' && place !== 'paused')
    return `Start a worker with -Q ${queue ?? ''}`;
  switch (waitsFor?.kind) {
    case 'consumer':
      return `Start such a worker with -Q ${queue ?? ''}. If one runs, it is too busy to reply`;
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
  if (deadLetter !== null) return `Remove the cause, then: celeriac dead-letter requeue ${deadLetter.id}`;
  if (resumedAs !== null) return whyAdvice(resumedAs);
  // A rerun of a kept message leaves no mark, so the result may also have been ignored, or have expired.
  if (place === 'ended' && taskState === FAILURE && state === PENDING)
    return `See the error: celeriac tasks show ${taskId}. If a rerun was interrupted, repeat it: celeriac tasks rerun ${taskId}`;
  if (place === 'ended' && taskState === FAILURE)
    return `See the error: celeriac ${state === FAILURE ? 'result' : 'tasks show'} ${taskId}`;
  if (place === 'ended' && taskState === 'IGNORED') return `If it replaced itself, it may now be ${UNSEEN_STEP}`;
  if (place !== 'unknown' || facts.note === PURGED_NOTE) return null;
  if (gaveUp.length > 0) return 'Search further with a higher --max-messages';
  if (taskState === 'LOST')
    return `The task is lost: send it again (celeriac tasks rerun ${taskId}) or give it up (celeriac queues revoke ${taskId}). Either fails a chord that waits for it. With acks_late, a task survives the death of its worker`;
  if (taskState !== null)
    return `How it ended is not known. If it replaced itself, it may now be ${UNSEEN_STEP}. Check whether it did its work before you send it again`;
  return `Check the id and the URL of Redis. The task may be ${UNSEEN_STEP}. It may also be purged or lost, or its result may be ignored or expired`;
}

function whyAdvice(taskId: string): string {
  return `Look at that task: celeriac why ${taskId}`;
}

function count(number: number, noun: string): string {
  return `${number.toLocaleString('en-US')} ${noun}${number === 1 ? '' : 's'}`;
}
