/** Stage 3: turns a task's state and location into two sentences: where the task is, and what the user can do. */
import type { SearchProgress } from '../../broker/places/search.ts';
import { isRevokeReason } from '../../features/history/verdict.ts';
import { cutText } from '../../util/values/cut-text.ts';
import { chordProgress, counted, joined, say, type CountedText, type Text } from '../base/counted-text.ts';
import { describeNeeded } from '../base/needed-worker.ts';
import type { Blocker, Facts, Whereabouts } from './task-location.ts';
import { advice, type Of } from './advice.ts';

/** Maximum number of a chord's unfinished header tasks that the summary lists by id. */
const MAX_LISTED_PARTS = 5;
const MAX_LISTED_HOLDERS = 3;
/** Maximum number of an error's characters in the summary. The field `exception` has more. */
const MAX_EXCEPTION_LENGTH = 200;

const BLOCKER_STATUS: Readonly<Record<Blocker['place'], string>> = {
  queued: 'is queued',
  limited: 'is held back',
  scheduled: 'is waiting',
  reserved: 'was taken by a worker',
  running: 'is running',
  paused: 'is paused',
  'dead-letter': 'is a dead letter',
  ended: 'has ended without an outcome',
  unknown: 'cannot be found',
};

export function explain(facts: Facts, hasUnsentRerun: boolean): Whereabouts {
  const { summary, advice } = sentences(facts, hasUnsentRerun);
  const { text, counts } = joined([summary]);
  return { ...facts, summary: text, advice, counts };
}

function sentences(facts: Facts, hasUnsentRerun: boolean): { summary: Text; advice: string | null } {
  const { taskId, willBeDiscarded, blockedBy } = facts;
  const subject = `Task ${nameOf(facts)}`;
  if (blockedBy !== undefined && facts.place === 'ended') {
    const error = facts.exception === null ? '' : `: ${shorten(facts.exception)}`;
    const cause = blockedBy.state === 'FAILURE' ? `${describeBlocker(blockedBy)}${error}` : describeBlocker(blockedBy);
    return {
      summary: `${subject} has not run, and has the state FAILURE only because of ${cause}.`,
      advice: advice(facts),
    };
  }
  if (hasUnsentRerun)
    return {
      summary: `${subject} has failed, and a client has begun a rerun but has not sent it.`,
      advice: `Run it again: celeriac tasks rerun ${taskId}`,
    };
  if (willBeDiscarded === null && facts.waitingSteps !== undefined)
    return { summary: `${subject} is suspended in queue "${facts.queue ?? ''}".`, advice: advice(facts) };
  if (willBeDiscarded === null)
    return { summary: say`${subject} ${where(facts)}${obstacle(facts)}${succession(facts)}.`, advice: advice(facts) };
  const fate = willBeDiscarded === 'revoked' ? 'was revoked' : 'has expired';
  const needsPython = facts.waitsFor?.kind === 'consumer' && facts.waitsFor.needs === 'python';
  return {
    summary: say`${subject} ${where(facts)}, but ${fate} and will not run.`,
    advice:
      willBeDiscarded === 'revoked' && needsPython
        ? 'Start the Python worker without --without-mingle, or it does not learn of the revoke and runs the task'
        : null,
  };
}

function nameOf({ taskId, taskName }: Pick<Facts, 'taskId' | 'taskName'>): string {
  return taskName === null ? taskId : `${taskName}[${taskId}]`;
}

/** Returns a phrase such as `job shop.import[1], which is paused`. */
export function describeBlocker(blocker: Blocker): string {
  const { place, state, isJob, restartedAs } = blocker;
  const status =
    place === 'ended' && state === 'REVOKED' ? `was ${isJob ? 'cancelled' : 'revoked'}` : BLOCKER_STATUS[place];
  const restart = restartedAs === undefined ? '' : ` (restarted as job ${restartedAs}, without its workflow)`;
  return `${isJob ? 'job' : 'task'} ${nameOf(blocker)}${restart}, which ${state === 'FAILURE' ? 'has failed' : status}`;
}

function where(facts: Facts): Text {
  const { place, queue, ahead, worker, taskState, deadLetter, resumedAs, waitsFor, exception } = facts;
  const inQueue = queue === null ? '' : ` in queue "${queue}"`;
  const behind = ahead === null ? '' : say` with ${counted('ahead', `${count(ahead, 'message')} ahead`, ahead)} of it`;
  const name = worker === null ? 'a Python worker' : `worker ${worker.name}`;
  switch (place) {
    case 'queued':
      return say`is${inQueue}${behind}`;
    case 'limited':
      return say`is held back${inQueue}${behind}`;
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
      if (resumedAs !== null) return continuedAs(facts, resumedAs);
      if (isRevokeReason(facts.reason)) return `has ended with state REVOKED: ${asClause(facts.note ?? '')}`;
      if (exception !== null) return `has ended with state FAILURE: ${shorten(exception)}`;
      return taskState === 'IGNORED'
        ? 'has ended without an outcome, as after Ignore or replace'
        : `has ended with state ${taskState ?? 'unknown'}`;
    case 'unknown':
      return notFound(facts);
  }
}

function continuedAs({ restartedAs }: Facts, id: string): string {
  return `was ${id === restartedAs ? 'restarted' : 'resumed'} as job ${id}`;
}

/** Names the job that has taken over, unless `where` has done so. */
function succession(facts: Facts): string {
  const { place, resumedAs, restartedAs } = facts;
  const unnamed = [resumedAs, restartedAs].find((id) => id != null && (place !== 'ended' || id !== resumedAs));
  return unnamed == null ? '' : `, and ${continuedAs(facts, unnamed)}`;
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

function notFound({ worker, state, taskState, reason, gaveUp }: Facts): Text {
  if (reason === 'purged') return 'was purged from its queue';
  if (gaveUp.length > 0)
    return say`was not found before the search gave up ${joined(gaveUp.map(describeProgress), ' and ')}`;
  if (worker !== null && taskState === 'LOST') return `was lost: worker ${worker.name} died while it ran the task`;
  if (worker !== null)
    return `was started by worker ${worker.name}, which ${worker.isAlive === true ? 'no longer has it' : 'is gone'}`;
  const stored = state === null || state === 'PENDING' ? 'no state is stored' : `its last state was ${state}`;
  return `has no message in Redis, no worker lists it, and ${stored}`;
}

/** Describes how far a search got, such as `after 1,000 messages of queue "celery"`. Also used for progress output. */
export function describeProgress({ place, queue, looked }: SearchProgress): CountedText {
  const among = place === 'dead-letter' ? 'the dead letters' : 'the unacknowledged messages';
  const kind = place === 'dead-letter' ? 'searched-dead-letters' : 'searched';
  const messages = counted(kind, count(looked, 'message'), looked, queue === null ? [] : [queue]);
  return say`after ${messages} of ${queue === null ? among : `queue "${queue}"`}`;
}

function obstacle({ waitsFor, consumers, taskName, blockedBy }: Facts): Text {
  switch (waitsFor?.kind) {
    case 'consumer': {
      if (waitsFor.needs === undefined)
        return `, and no ${(consumers?.length ?? 0) > 0 ? 'celeriac' : 'responding'} worker consumes this queue`;
      const waits = `, and waits for ${describeNeeded(waitsFor.needs)}`;
      if (waitsFor.isUnreadable === true) return `${waits}: celeriac cannot read its arguments`;
      const task = taskName?.startsWith('celery.') === true ? 'the task that it calls' : 'it';
      return `${waits}: ${task} is not registered on ${consumers?.join(', ') ?? ''}`;
    }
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
      return say`, and waits for ${limit(waitsFor)}`;
    case 'unique':
      if (waitsFor.isJoined === true)
        return `, and waits for the outcome of task ${waitsFor.holder}, which it has joined under the unique key "${waitsFor.key}"`;
      return `, and waits for the unique key "${waitsFor.key}"${waitsFor.holder === null ? '' : `, which task ${waitsFor.holder} has`}`;
    case 'task':
      return blockedBy === undefined
        ? `: it follows task ${waitsFor.taskId}`
        : `: it is held up by ${describeBlocker(blockedBy)}`;
    case 'chord': {
      const isListed = blockedBy === undefined || waitsFor.missing.some(({ taskId }) => taskId === blockedBy.taskId);
      return say`: ${chord(waitsFor)}${isListed ? '' : `. It is held up by ${describeBlocker(blockedBy)}`}`;
    }
    case 'job-resume':
    case 'recovery':
    case undefined:
      return '';
  }
}

function limit(waitsFor: Of<'limit'>): Text {
  const { reason, name, key, concurrency, running, reserved, holders, rate, postponedUntil } = waitsFor;
  if (reason === 'token') return 'a worker with a free slot whose rate_limit lets it start';
  if (reason === 'unsorted') return 'an earlier message that a worker has taken, and that may have the same key';
  const named = (state: 'running' | 'reserved', total: number): Text => {
    const ids = holders.flatMap((holder) => (holder.state === state && holder.taskId !== null ? [holder.taskId] : []));
    const listed = ids.slice(0, MAX_LISTED_HOLDERS);
    const more = total > listed.length ? say` and ${counted(state, `${total - listed.length} more`, total)}` : '';
    return listed.length === 0 ? '' : say`${total === 1 ? 'task' : 'tasks'} ${listed.join(', ')}${more}`;
  };
  const [runningTasks, reservedTasks] = [named('running', running), named('reserved', reserved)];
  const reservedFor = reservedTasks && say` for ${reservedTasks}`;
  const allows = [
    ...(concurrency === null ? [] : [counted('running', `${running} of ${concurrency} running`, running)]),
    ...(reserved === 0 ? [] : [say`${counted('reserved', `${reserved} reserved`, reserved)}${reservedFor}`]),
    ...(rate === null ? [] : [`rate ${rate}`]),
    ...(postponedUntil === undefined ? [] : [`postponed by a snooze until ${postponedUntil.toISOString()}`]),
  ];
  const usedBy = runningTasks && say`, used by ${runningTasks}`;
  return say`limit "${name}"${key === null ? '' : ` of key "${key}"`} (${joined(allows, ', ')})${usedBy}`;
}

function chord({ groupId, size, ended, missing }: Of<'chord'>): Text {
  const named: Text[] = missing
    .slice(0, MAX_LISTED_PARTS)
    .map(
      ({ taskId, place, state }) =>
        `${taskId} (${state === 'LOST' || state === 'IGNORED' ? state.toLowerCase() : place})`,
    );
  const notFoundCount = size === null ? 0 : size - ended - missing.length;
  const more = missing.slice(MAX_LISTED_PARTS).map(({ taskId }) => taskId);
  if (more.length > 0) named.push(counted('tasks', `${more.length} more`, more.length, more));
  if (notFoundCount > 0) named.push(`${count(notFoundCount, 'part')} that cannot be found`);
  const progress = size === null ? '' : say` has ${chordProgress(groupId, ended, size)} and`;
  return say`chord ${groupId}${progress} ${named.length === 0 ? 'is being completed' : say`waits for ${joined(named, ', ')}`}`;
}

function count(number: number, noun: string): string {
  return `${number.toLocaleString('en-US')} ${noun}${number === 1 ? '' : 's'}`;
}
