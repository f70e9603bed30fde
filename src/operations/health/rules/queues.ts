/** The conditions of queues. A queue gets those of the first rule that applies, since the later ones follow from it. */
import { withCommand } from '../../../util/values/command-advice.ts';
import { describeNeeded } from '../../base/needed-worker.ts';
import { condition, extentOf, ranked, sum, waitingCount, type Condition, type Count } from '../condition.ts';
import type { Severity } from '../kinds.ts';
import type { Backlog, Consumer, Symptoms } from '../symptoms.ts';
import { THRESHOLDS } from '../thresholds.ts';
import { isNearlyFull } from './redis.ts';
import { holdersOf, HUNG_REMEDY } from './slots.ts';

/** Maximum number of task names, and of queues or workers, in one sentence. */
const MAX_TASKS = 20;
const MAX_NAMES = 5;

const BLOCKED_REMEDY =
  "check whether a task blocks the worker's event loop. If that lasts, kill and restart the worker, and run such tasks in a prefork pool";

/** With other `priority_steps` than the sender's, a worker does not read all lists of its queue. */
const IDLE_REMEDY =
  "check the worker's log, and restart it. If that does not help, give it the same priority_steps in broker_transport_options as the senders";

export function queueConditions(symptoms: Symptoms): Condition[] {
  const all = (symptoms.backlogs ?? []).flatMap((backlog) => conditionsOf(backlog, symptoms));
  if (symptoms.hasWorkers !== false) return all;
  // A worker would not help a paused queue.
  const pauses = new Set(
    symptoms.backlogs?.flatMap(({ queue, pausedSinceMs }) => (pausedSinceMs === null ? [] : queue)),
  );
  const isApart = ({ severity, subject }: Condition): boolean => severity === 'info' || pauses.has(subject ?? '');
  const parts = ranked(all.filter((each) => !isApart(each)));
  if (parts.length === 0 && expectsWorker(symptoms)) return all;
  const named = parts.slice(0, MAX_NAMES);
  const queues = named.map(({ counts, subject }) => `${counts?.[0]?.text} in queue "${subject}"`);
  if (parts.length > MAX_NAMES) queues.push('and more in others');
  const merged = condition('no-workers', parts.length > 0 ? 'critical' : 'warning', {
    ...extentOf(parts),
    parts,
    counts: named.flatMap(({ counts }) => counts?.[0] ?? []),
    summary: `No worker replies, so no task runs${queues.length === 0 ? '' : ` (${queues.join(', ')})`}`,
    next: 'start one, or check whether its event loop is blocked',
  });
  return [merged, ...all.filter(isApart)];
}

function conditionsOf(backlog: Backlog, symptoms: Symptoms): Condition | Condition[] {
  for (const rule of [paused, unconsumed, awaiting, stalled, stranded, growing]) {
    const found = rule(backlog, symptoms);
    if (found !== null) return found;
  }
  return [];
}

function paused(backlog: Backlog, { nowMs }: Symptoms): Condition | null {
  if (backlog.pausedSinceMs === null) return null;
  const isGrowing = nowMs - backlog.pausedSinceMs >= THRESHOLDS.pausedGrowthMs && hasGrownInPause(backlog, nowMs);
  return condition('unconsumed-queue', isGrowing ? 'warning' : 'info', {
    ...about(backlog, `which is paused${isGrowing ? ' and keeps growing' : ''}`),
    sinceMs: backlog.pausedSinceMs,
    next: `resume the queue${isGrowing ? ', or stop its senders' : ''}`,
    fix: `resume it with celeriac queues resume ${backlog.queue}`,
  });
}

function hasGrownInPause({ queued, limited, depths }: Backlog, nowMs: number): boolean {
  const depthBefore = (thirds: number): number =>
    depths.find(({ atMs }) => nowMs - atMs <= (thirds * THRESHOLDS.pausedGrowthMs) / 3)?.depth ?? Infinity;
  const [first, second, third, now] = [depthBefore(3), depthBefore(2), depthBefore(1), queued + limited];
  return first < second && second < third && third < now && now - first >= THRESHOLDS.minGrowth;
}

function unconsumed(backlog: Backlog, symptoms: Symptoms): Condition | null {
  if (backlog.consumers.length > 0 || hasMissedReply(backlog, symptoms)) return null;
  const severity = severityWithoutWorker(backlog, backlog.queued + backlog.limited, symptoms);
  if (severity === null) return null;
  const { queue, similarQueue: similar } = backlog;
  const ifMistaken = similar == null ? '' : `. If "${similar}" was meant, also correct the sender's queue or route`;
  return condition('unconsumed-queue', severity, {
    ...about(backlog, `which no worker consumes${similar == null ? '' : ` (the similar queue "${similar}" has one)`}`),
    next: `start a worker for this queue${ifMistaken}`,
    fix: `start one with -Q ${queue}${ifMistaken}`,
  });
}

/** The queue has workers, but they lack some of its tasks, usually because the Python worker is down. */
function awaiting(backlog: Backlog, symptoms: Symptoms): Condition[] | null {
  const { queue, awaited, waitingSinceMs: sinceMs } = backlog;
  const severity = severityWithoutWorker(backlog, sum(awaited.map(({ count }) => count)), symptoms);
  if (awaited.length === 0 || severity === null) return null;
  return [...Map.groupBy(awaited, ({ needed }) => needed)].map(([needed, tasks]) => {
    tasks.sort((a, b) => b.count - a.count);
    const affected = sum(tasks.map(({ count }) => count));
    const filter = { queue, state: 'queued' };
    const names = tasks
      .slice(0, MAX_TASKS)
      .map(({ task, count }) => waitingCount(count, `of ${task}`, { ...filter, name: task }));
    const more = tasks.length > MAX_TASKS ? `, and calls of ${tasks.length - MAX_TASKS} more` : '';
    const all = tasksWait(affected, tasks.length === 1 ? (names[0]?.filter ?? filter) : filter);
    const atLeast = tasks.every(({ isExact }) => isExact) ? '' : 'at least ';
    return condition('unconsumed-queue', severity, {
      ...{ subject: queue, sinceMs, affected, counts: [all, ...names] },
      summary: `In queue "${queue}", ${atLeast}${all.text} for ${describeNeeded(needed)} (${names.map(({ text }) => text).join(', ')}${more})`,
      next: 'start such a worker for this queue',
      fix: `no responding worker of the queue can run ${affected === 1 ? 'it' : 'them'}. Start one with -Q ${queue}`,
    });
  });
}

function stalled(backlog: Backlog, { nowMs, servers = [] }: Symptoms): Condition | null {
  const { consumers, stillSinceMs, waitingSinceMs } = backlog;
  // Near the memory limit, tasks that wait for a limit stay in the queue's lists.
  const isHeldBack = backlog.limited > 0 && servers.some((server) => server.name === 'broker' && isNearlyFull(server));
  if (!backlog.isDue || isHeldBack) return null;
  const namesOf = (...states: Consumer['state'][]): string =>
    consumers
      .flatMap(({ name, state }) => (states.includes(state) ? name : []))
      .slice(0, MAX_NAMES)
      .join(', ');
  const stall = (severity: Severity, why: string, next: string): Condition =>
    condition('stalled-queue', severity, { ...about(backlog, `which has stalled ${why}`), next });
  const [free, silent, busy] = [namesOf('free'), namesOf('silent'), namesOf('busy', 'unknown')];
  if (free !== '' && waitingSinceMs === null) {
    const problem = `which has stood still for an unknown time although slots are free on ${free}`;
    return condition('unknown', 'info', { ...about(backlog, problem), next: 'if that lasts, restart the worker' });
  }
  if (free !== '' && nowMs - (waitingSinceMs ?? nowMs) >= THRESHOLDS.stallMs)
    return stall('critical', `although slots are free on ${free}`, IDLE_REMEDY);
  const stillMs = namesOf('free', 'limited') === '' ? nowMs - (stillSinceMs ?? nowMs) : 0;
  if (silent !== '' && busy === '' && stillMs >= THRESHOLDS.stallMs)
    return stall('critical', `with no reply from ${silent}`, BLOCKED_REMEDY);
  if (busy === '' || stillMs < THRESHOLDS.busyMs) return null;
  const held = heldSlots(backlog, nowMs);
  if (held !== null) return stall('warning', `${held.cause} on ${busy}`, held.next);
  const next = withCommand('add workers, or look for running tasks that hang', 'celeriac inspect active');
  return stall('warning', `with no slot known to be free on ${busy}`, next);
}

/** Python workers do not read wait lists, so those stand still when the last celeriac worker has gone. */
function stranded({ queue, limited, hasOnlyPython }: Backlog, symptoms: Symptoms): Condition | null {
  if (limited === 0 || !hasOnlyPython || expectsWorker(symptoms)) return null;
  const tasks = tasksWait(limited, { queue, state: 'limited' });
  return condition('unconsumed-queue', limited < THRESHOLDS.criticalBacklog ? 'warning' : 'critical', {
    ...{ subject: queue, affected: limited, counts: [tasks] },
    summary: `${tasks.text} for a limit in queue "${queue}", which no celeriac worker consumes`,
    next: withCommand('start one, or requeue the tasks for Python, which ignores limits', 'celeriac recover'),
  });
}

function growing(backlog: Backlog, { nowMs }: Symptoms): Condition | null {
  const { queued, limited, depths } = backlog;
  let [sinceMs, lowest, intervals] = [nowMs, queued + limited, 0];
  for (const { atMs, depth } of depths.toReversed()) {
    if (sinceMs - atMs < THRESHOLDS.growthIntervalMs) continue;
    if (lowest - depth < THRESHOLDS.minGrowth) break;
    [sinceMs, lowest, intervals] = [atMs, depth, intervals + 1];
  }
  if (intervals < THRESHOLDS.growthIntervals) return null;
  const held = heldSlots(backlog, nowMs);
  const details = about(backlog, `which keeps growing${held === null ? '' : ` ${held.cause}`}`);
  return condition('growing-queue', 'warning', { ...details, sinceMs, next: held?.next ?? growthRemedy(backlog) });
}

function growthRemedy({ queued, limited, consumers, firstTask }: Backlog): string {
  if (limited > queued) return 'raise the limit that they wait for, or send fewer tasks';
  // Celery's rate limit applies to each worker, and is not among the limits that the console lists.
  if (consumers.some(({ state }) => state === 'limited'))
    return `raise the rate_limit of ${firstTask ?? 'their task'} on its workers, add workers, or send fewer tasks`;
  return 'add workers or slots, or send fewer tasks';
}

/** Names the tasks that hold all slots of a queue that stands still. Further slots would not last if these hang. */
function heldSlots(backlog: Backlog, nowMs: number): { cause: string; next: string } | null {
  const names = [...new Set(holdersOf(backlog, nowMs).map(({ task }) => task))].sort();
  if (names.length === 0) return null;
  const others = names.length > MAX_NAMES ? ' and others' : '';
  return {
    cause: `while calls of ${names.slice(0, MAX_NAMES).join(', ')}${others} hold all slots`,
    next: `if those calls hang, ${HUNG_REMEDY}. If they are only slow, add workers or slots`,
  };
}

/** A Python worker is known only by its replies. It can miss one under load, such as while it replaces its processes. */
function hasMissedReply({ consumedAtMs }: Backlog, { absentWorkers = [], nowMs }: Symptoms): boolean {
  const isSilent = absentWorkers.some(({ status, hasReplied }) => status === 'online' && hasReplied !== true);
  return isSilent && nowMs - (consumedAtMs ?? 0) < THRESHOLDS.stallMs;
}

/** Returns null while a worker may be about to take the tasks. */
function severityWithoutWorker({ waitingSinceMs }: Backlog, count: number, symptoms: Symptoms): Severity | null {
  const isNew = waitingSinceMs !== null && symptoms.nowMs - waitingSinceMs < THRESHOLDS.stallMs;
  if (isNew && expectsWorker(symptoms)) return null;
  return isNew || count < THRESHOLDS.criticalBacklog ? 'warning' : 'critical';
}

/** True if a worker is being replaced, or may only be too busy to reply, as Python's `solo` pool is during a task. */
function expectsWorker({ absentWorkers = [], nowMs }: Symptoms): boolean {
  return absentWorkers.some(
    ({ status, lastSeenMs }) =>
      status !== 'lost' && nowMs - lastSeenMs < (status === 'silent' ? THRESHOLDS.busyMs : THRESHOLDS.stallMs),
  );
}

function tasksWait(count: number, filter: Record<string, string>): Count {
  return waitingCount(count, count === 1 ? 'task waits' : 'tasks wait', filter);
}

function about(
  { queue, queued, limited, waitingSinceMs: sinceMs }: Backlog,
  problem: string,
): Pick<Condition, 'subject' | 'sinceMs' | 'affected' | 'counts' | 'summary'> {
  const tasks = tasksWait(queued + limited, { queue, state: 'due' });
  const summary = `${tasks.text} in queue "${queue}", ${problem}`;
  return { subject: queue, sinceMs, affected: tasks.count, counts: [tasks], summary };
}
