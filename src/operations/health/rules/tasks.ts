/** The conditions of task types, from comparing their recent runs with the usual ones. A type gets at most one. */
import { pluralize } from '../../../util/values/pluralize.ts';
import { condition, extentOf, ranked, sum, taskCount, type Condition } from '../condition.ts';
import type { BlockingCall, Run, Symptoms, TaskSymptoms, Usual, BlockedCall } from '../symptoms.ts';
import { THRESHOLDS } from '../thresholds.ts';
import { blockingRuns, HUNG_REMEDY } from './slots.ts';
import { isBuiltinTask } from '../../../protocol/builtin-tasks.ts';
import { byFrequency } from '../../../util/values/frequency.ts';

/** Without statistics, only the oldest runs count as usual, so that a lasting incident does not. */
const OLDEST_RUNS = { min: 20, share: 0.1 };
export const MAX_LINKED = 100;

interface Compared extends TaskSymptoms {
  readonly recent: readonly Run[];
  readonly nowMs: number;
}

export function taskConditions(system: Symptoms): Condition[] {
  const { tasks = [], servers = [], blockingCalls = [], nowMs } = system;
  const blocking = blockingRuns(system);
  // A task that has returned seems to hang while its result cannot be stored.
  const isRefusing = servers.some(({ refusal }) => refusal !== null);
  const all = tasks.flatMap((symptoms) => {
    const task = compared(symptoms, nowMs);
    const hang = isRefusing ? null : hanging(task, symptoms.usual, blocking);
    return (
      failingWorker(task) ??
      failing(task) ??
      blocksKey(task, blockingCalls) ??
      retrying(task) ??
      hang ??
      slow(task) ??
      []
    );
  });
  // A broken worker fails several types.
  const bySubject = new Map<string, Condition>();
  for (const each of ranked(all)) {
    const key = `${each.kind} ${each.subject}`;
    const first = bySubject.get(key);
    bySubject.set(key, first === undefined ? each : { ...first, ...extentOf([first, each]) });
  }
  return [...bySubject.values(), ...unstoredResults(system), ...blockedCalls(system)];
}

function blockedCalls({ blockedCalls: all = [] }: Symptoms): Condition[] {
  return [...Map.groupBy(all, ({ name }) => name)].map(([name, own]) => {
    const [{ sinceMs, needs }] = own as [BlockedCall];
    const ids = own.map(({ id }) => id);
    const calls = taskCount(pluralize(ids.length, 'call'), ids);
    return condition('blocked-call', 'warning', {
      ...{ subject: name, sinceMs, affected: ids.length, counts: [calls] },
      summary: `Task ${name} cannot start in at least ${calls.text}, because the tasks that wait for it keep the ${needs} that it needs`,
      next: 'cancel the tasks that wait. Then give the child a limit or key of its own, or do its work in a step',
    });
  });
}

function unstoredResults({ unstoredResults: all = [] }: Symptoms): Condition[] {
  return [...Map.groupBy(all, ({ name }) => name)].map(([name, calls]) => {
    const ids = [...new Set(calls.map(({ parentId }) => parentId))];
    const parents = taskCount(pluralize(ids.length, 'task'), ids);
    const remedy = calls.some(({ hasNoOutcome }) => hasNoOutcome)
      ? `let ${name} return or throw, instead of ending with Ignore or Reject`
      : `give the workers of ${name} the same result_backend, and declare it with ignore_result=False`;
    return condition('unstored-result', 'warning', {
      ...{ subject: name, cost: 'surprises', sinceMs: calls.at(-1)?.atMs ?? null },
      ...{ affected: ids.length, counts: [parents] },
      summary: `${name} has ended without storing its result, which keeps at least ${parents.text} waiting`,
      next: `${remedy}. Then cancel the tasks that wait, and send them again`,
    });
  });
}

/** @param runs - the oldest first */
export function recentOf<T extends Pick<Run, 'atMs'>>(runs: readonly T[], nowMs: number): T[] {
  return runs.filter(
    ({ atMs }, at) =>
      nowMs - atMs <= (runs.length - at <= THRESHOLDS.recentRuns ? THRESHOLDS.staleMs : THRESHOLDS.recentMs),
  );
}

function compared(task: TaskSymptoms, nowMs: number): Compared {
  const { runs } = task;
  const recent = recentOf(runs, nowMs);
  const count = Math.max(OLDEST_RUNS.min, OLDEST_RUNS.share * runs.length);
  const oldest = runs.slice(0, Math.min(count, runs.length - recent.length));
  const usual = [task.usual, figuresOf(oldest)].find((each) => (each?.succeeded ?? 0) >= THRESHOLDS.minRuns);
  return { ...task, recent, nowMs, usual: usual ?? null };
}

function failingWorker({ name, runs, recent }: Compared): Condition | null {
  const hasFailed = ({ outcome }: Run): boolean => outcome === 'failed';
  const worker = mostCommon(recent.filter(hasFailed).map((run) => run.worker));
  if (worker === undefined) return null;
  const isOwn = (run: Run): boolean => run.worker === worker;
  const own = recent.filter(isOwn);
  // Runs before or after those of this worker would make a deploy look like a broken machine.
  const beside = recent.slice(recent.findIndex(isOwn), recent.findLastIndex(isOwn));
  const [here, elsewhere] = [figuresOf(own), figuresOf(beside.filter((run) => !isOwn(run)))];
  const share = shareOf(here, 'failed');
  if (Math.min(here.failed, elsewhere.succeeded) < THRESHOLDS.minRuns) return null;
  if (share < Math.max(THRESHOLDS.maxShare.failed, THRESHOLDS.factor * shareOf(elsewhere, 'failed'))) return null;
  return condition('failing-worker', share >= THRESHOLDS.criticalShare ? 'critical' : 'warning', {
    ...onset(runs.filter(isOwn), hasFailed, share),
    cost: 'loses',
    subject: worker,
    summary: `Tasks such as ${name} fail on ${worker}${errorIn(own, 'failed')}, but succeed on other workers`,
    next: 'shut that worker down, and compare its code, settings and machine with theirs',
  });
}

function failing(task: Compared): Condition | null {
  const share = unusualShare(task, 'failed');
  if (share === null) return null;
  const finished = task.runs.filter(({ outcome }) => outcome !== 'retried');
  return condition('failing-task', share >= THRESHOLDS.criticalShare ? 'critical' : 'warning', {
    ...onset(finished, ({ outcome }) => outcome === 'failed', share),
    cost: 'loses',
    subject: task.name,
    summary: `Task ${task.name} fails ${howOften(task, 'failed', share)}`,
    next: 'remove the cause of its errors, and run the failed tasks again',
  });
}

function blocksKey({ name, runs }: Compared, all: readonly BlockingCall[]): Condition | null {
  const own = all.filter((call) => call.name === name);
  if (own[0] === undefined) return null;
  const ids = own.map(({ id }) => id);
  const [calls, waiting] = [taskCount(pluralize(ids.length, 'call'), ids), sum(own.map((call) => call.waiting))];
  const attempts = runs.filter(({ id }) => ids.includes(id));
  const error = errorIn(attempts, 'retried');
  return condition('retrying-task', 'warning', {
    ...{ subject: name, sinceMs: own[0].sinceMs, affected: own.length + waiting, counts: [calls] },
    summary: `Task ${name} is still retrying in ${calls.text}${error}, and ${pluralize(waiting, 'later task')} with the same keepOrder key cannot start`,
    next: 'remove the cause of the error, or revoke the retrying call to let the later tasks go on without it',
  });
}

function retrying(task: Compared): Condition | null {
  // A task that polls, such as `celery.chord_unlock`, retries by design.
  const polls = isBuiltinTask(task.name) || shareOf(task.usual, 'retried') >= THRESHOLDS.maxShare.retried;
  const share = polls ? null : unusualShare(task, 'retried');
  if (share === null) return null;
  const isRetry = ({ outcome }: Run): boolean => outcome === 'retried';
  const extent = onset(task.runs, isRetry, share);
  // A single call that has succeeded in the end needs no attention.
  const hasRecovered = task.runs.at(-1)?.outcome === 'succeeded' && extent.affected === 1;
  if (hasRecovered || (task.runs.findLast(isRetry)?.atMs ?? 0) - extent.sinceMs < THRESHOLDS.retryMs) return null;
  return condition('retrying-task', 'warning', {
    ...extent,
    subject: task.name,
    summary: `Task ${task.name} retries ${howOften(task, 'retried', share)}`,
    next: 'check the services that it calls',
  });
}

/**
 * A type with too few runs may be meant to take long. It is an incident only if it keeps other tasks waiting.
 * @param statistics - also if they have too few runs to be usual
 */
function hanging(task: Compared, statistics: Usual | null, blocking: ReadonlySet<string>): Condition | null {
  const { name, running, runs, nowMs } = task;
  const usual = task.usual ?? figuresOf(runs);
  const isKnown = usual.p95 !== null && usual.succeeded >= THRESHOLDS.minRuns;
  const p95 = Math.max(usual.p95 ?? 0, isKnown ? 0 : (statistics?.p95 ?? 0));
  const isBlocking = running.some(({ id }) => blocking.has(id));
  const minMs = isKnown || isBlocking ? THRESHOLDS.hungMs : THRESHOLDS.staleMs;
  const maxMs = Math.max(minMs, THRESHOLDS.hungFactor * p95 * 1000);
  const hung = running.filter(({ sinceMs }) => nowMs - sinceMs >= maxMs).sort((a, b) => a.sinceMs - b.sinceMs);
  if (hung[0] === undefined) return null;
  const ids = hung.slice(0, MAX_LINKED).map(({ id }) => id);
  const calls = taskCount(pluralize(ids.length, 'call'), ids);
  const { worker } = hung[0];
  const where = worker != null && hung.every((each) => each.worker === worker) ? ` on ${worker}` : '';
  const extent = { subject: name, sinceMs: hung[0].sinceMs, affected: hung.length, counts: [calls] };
  const inCalls = `in ${hung.length > ids.length ? 'over ' : ''}${calls.text}${where}`;
  if (isKnown) {
    const summary = `Task ${name} usually ends within ${duration(p95)}, but seems to hang ${inCalls}`;
    const next = `check the services that it calls. If its calls do not end, ${HUNG_REMEDY}`;
    return condition('slow-task', 'warning', { ...extent, summary, next });
  }
  return condition('slow-task', isBlocking ? 'warning' : 'info', {
    ...extent,
    summary: `Task ${name} may hang ${inCalls}${isBlocking ? ', and other tasks get no slot' : ''}. Its usual run time is not known yet`,
    next: `if its calls hang, ${HUNG_REMEDY}${isBlocking ? '. If it is meant to take this long, give it a queue and a worker of its own' : ''}`,
  });
}

function slow({ name, runs, recent, usual }: Compared): Condition | null {
  const { succeeded, p50 } = figuresOf(recent);
  if (usual?.p50 == null || p50 === null || succeeded < THRESHOLDS.minRuns) return null;
  const level = Math.max(usual.p50 * THRESHOLDS.factor, usual.p50 + THRESHOLDS.minSlowdownSeconds);
  const isSlow = ({ seconds = 0 }: Run): boolean => seconds >= level;
  if (recent.filter(isSlow).length < THRESHOLDS.slowShare * succeeded) return null;
  const timed = runs.filter(({ seconds }) => seconds !== undefined);
  return condition('slow-task', 'warning', {
    ...onset(timed, isSlow, THRESHOLDS.slowShare),
    subject: name,
    summary: `Task ${name} has slowed down: it takes ${duration(p50)}, and usually ${duration(usual.p50)}`,
    next: 'check the services that it calls, and what was deployed then',
  });
}

/** Returns the share of the recent runs with this outcome, if it is far above the usual one, or high in itself. */
function unusualShare({ recent, usual }: Compared, outcome: 'failed' | 'retried'): number | null {
  const figures = figuresOf(recent);
  const share = shareOf(figures, outcome);
  const level = usual === null ? 1 : Math.max(THRESHOLDS.minShare, THRESHOLDS.factor * shareOf(usual, outcome));
  return figures[outcome] >= THRESHOLDS.minRuns && share >= Math.min(level, THRESHOLDS.maxShare[outcome])
    ? share
    : null;
}

/** Failures are a share of the finished tasks, and retries of all attempts. */
function shareOf(figures: Usual | null, outcome: 'failed' | 'retried'): number {
  if (figures === null || figures[outcome] === 0) return 0;
  return figures[outcome] / (figures.succeeded + figures.failed + (outcome === 'retried' ? figures.retried : 0));
}

function figuresOf(runs: readonly Run[]): Usual {
  const counts = { succeeded: 0, failed: 0, retried: 0 };
  for (const { outcome } of runs) counts[outcome] += 1;
  const times = runs.flatMap(({ seconds }) => seconds ?? []).sort((a, b) => a - b);
  const quantile = (share: number): number | null => times[Math.ceil(share * times.length) - 1] ?? null;
  return { ...counts, p50: quantile(0.5), p95: quantile(0.95) };
}

/** Finds the run from which bad runs are most in excess of half their present share, and counts their tasks. */
function onset(
  runs: readonly Run[],
  isBad: (run: Run) => boolean,
  share: number,
): { sinceMs: number; affected: number } {
  let [excess, maxExcess, first] = [0, -Infinity, 0];
  for (let at = runs.length - 1; at >= 0; at -= 1) {
    excess += Number(isBad(runs[at] as Run)) - share / 2;
    if (excess > maxExcess) [maxExcess, first] = [excess, at];
  }
  const bad = runs.slice(first).filter(isBad);
  const sinceMs = bad.reduce(
    (earliest, run) => Math.min(earliest, (run.outcome === 'retried' ? run.retriedSinceMs : null) ?? earliest),
    runs[first]?.atMs ?? 0,
  );
  return { sinceMs, affected: new Set(bad.map(({ id }) => id)).size };
}

function howOften({ recent, usual }: Compared, outcome: 'failed' | 'retried', share: number): string {
  const percent = (of: number): string => `${Math.round(of * 100)} %`;
  const before = usual === null ? '' : `, and usually in ${percent(shareOf(usual, outcome))}`;
  return `in ${percent(share)} of its recent runs${errorIn(recent, outcome)}${before}`;
}

/** Names only the type of the most common error, because its message may be long or hold a secret. */
function errorIn(runs: readonly Run[], outcome: Run['outcome']): string {
  const typeOf = ({ exception = '' }: Run): string[] => /^[\w.]{1,100}(?=\()/u.exec(exception) ?? [];
  const type = mostCommon(runs.filter((run) => run.outcome === outcome).flatMap(typeOf));
  return type === undefined ? '' : ` (${type})`;
}

function mostCommon(values: readonly string[]): string | undefined {
  return byFrequency(values)[0]?.[0];
}

function duration(seconds: number): string {
  return seconds < 1 ? `${Math.ceil(seconds * 1000)} ms` : `${Number(seconds.toPrecision(2))} s`;
}
