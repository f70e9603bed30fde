/** The conditions of workers: deaths, blocked slots, the chords that they have broken, wrong clocks, and missing events or results. */
import { pluralize } from '../../../util/values/pluralize.ts';
import { condition, extentOf, ranked, taskCount, type Condition, type Count } from '../condition.ts';
import type { Death, HungChord, StrandedChord, Symptoms, WorkerClock } from '../symptoms.ts';
import { THRESHOLDS } from '../thresholds.ts';

const CHORD_REMEDY = 'revoke the lost parts, and send their whole chord again';
const TASK_REMEDY = 'run the lost tasks again or revoke them';
const JOB_REMEDY = 'resume or restart the lost jobs';
const PREVENTION = 'With task_acks_late, a task survives its worker';

export function workerConditions(symptoms: Symptoms): Condition[] {
  const { deaths = [], hungChords = [], strandedChords = [], withoutEvents = [], nowMs } = symptoms;
  const parts = new Set(hungChords.flatMap(({ lostParts }) => lostParts.map(({ id }) => id)));
  const lost = ranked([...Map.groupBy(deaths, ({ name }) => name).values()].flatMap((own) => died(own, parts, nowMs)));
  const chords = hungChords.map(hung);
  return [
    ...lost.slice(0, THRESHOLDS.maxLost),
    ...moreWorkers(lost.slice(THRESHOLDS.maxLost)),
    ...chords.slice(0, THRESHOLDS.maxChords),
    ...moreChords(chords.slice(THRESHOLDS.maxChords)),
    ...stranded(strandedChords, nowMs),
    ...blockedWorkers(symptoms),
    ...wrongClocks(symptoms.clocks ?? []),
    ...missingResults(symptoms),
    ...withoutEvents.map((subject) =>
      condition('no-events', 'info', {
        cost: 'surprises',
        subject,
        summary: `Worker ${subject} sends no task events, so the history lacks its tasks`,
        next: 'turn its events on',
        fix: 'start it with -E, or the manager with --enable-events',
      }),
    ),
  ];
}

function blockedWorkers({ workers = [] }: Symptoms): Condition[] {
  return workers.flatMap(({ name, status, active, blockedBy }) =>
    status !== 'online' || blockedBy === undefined
      ? []
      : condition('blocked-worker', 'warning', {
          ...{ subject: name, affected: active },
          summary: `Tasks such as ${blockedBy} wait in get() in every slot that worker ${name} has for them`,
          next: 'replace get() in those tasks with task.call, which frees the slot. Until then, add slots, or run the awaited tasks on a queue and a worker of their own',
        }),
  );
}

function wrongClocks(clocks: readonly WorkerClock[]): Condition[] {
  const wrong = clocks.filter(({ offsetMs }) => Math.abs(offsetMs) >= THRESHOLDS.wrongClockMs);
  const [worst] = wrong.toSorted((a, b) => Math.abs(b.offsetMs) - Math.abs(a.offsetMs));
  if (worst === undefined) return [];
  const { name, offsetMs } = worst;
  const others = wrong.length === 1 ? '' : `, and it differs on ${pluralize(wrong.length - 1, 'more worker')}`;
  return [
    condition('wrong-clock', 'warning', {
      ...{ cost: 'surprises', subject: wrong.length === 1 ? name : null },
      summary: `The clock of worker ${name} is about ${Math.abs(offsetMs) / 1000} s ${offsetMs > 0 ? 'ahead of' : 'behind'} the manager's${others}`,
      next: 'synchronize the clocks of these machines. Until then, tasks may start or expire at the wrong time',
    }),
  ];
}

/** Once the settings agree, the earlier jobs stay pending. So the row remains as a note until those are cancelled. */
function missingResults({ unseenJobs = [], nowMs }: Symptoms): Condition[] {
  if (unseenJobs[0] === undefined) return [];
  const ids = unseenJobs.map(({ id }) => id);
  const jobs = taskCount(pluralize(ids.length, 'job'), ids);
  return [
    condition('missing-results', nowMs - unseenJobs[0].atMs > THRESHOLDS.staleMs ? 'info' : 'warning', {
      ...{ cost: 'surprises', sinceMs: unseenJobs.at(-1)?.atMs ?? null, affected: ids.length, counts: [jobs] },
      summary: `At least ${jobs.text} ended on a worker, but the manager's result backend has no outcome and shows the status pending`,
      next: 'give the manager and the workers the same result_backend, including its database number. A Python task must also not ignore its result',
    }),
  ];
}

/**
 * Reports the deaths of one name, unless the worker is back to stay and all that it had is known to have gone on.
 * @param parts - the lost tasks for which a chord waits
 */
function died(deaths: readonly Death[], parts: ReadonlySet<string>, nowMs: number): Condition[] {
  const [{ name, wasRestarted, sinceMs }] = deaths as [Death];
  const tasks = deaths.flatMap((death) => death.tasks);
  const idsIn = (...states: string[]): string[] => [
    ...new Set(tasks.flatMap(({ id, state }) => (states.includes(state) ? id : []))),
  ];
  const [lost, affected] = [idsIn('LOST'), idsIn('LOST', 'UNKNOWN', 'PENDING').length];
  const recent = deaths.filter((death) => nowMs - death.sinceMs < THRESHOLDS.staleMs);
  const keepsDying = recent.length >= THRESHOLDS.crashes;
  if (wasRestarted && !keepsDying && affected === 0 && deaths.every(({ unknowns }) => unknowns.length === 0)) return [];
  const times: Count = { text: `${deaths.length} times`, count: deaths.length, list: 'workers' };
  const harm = taskCount(`${pluralize(lost.length, 'task')} ${lost.length === 1 ? 'was' : 'were'} lost`, lost);
  const details = {
    ...{ subject: name, sinceMs: recent.at(-1)?.sinceMs ?? sinceMs, affected },
    cost: lost.length === 0 ? ('delays' as const) : ('loses' as const),
    counts: [...(deaths.length > 1 ? [times] : []), ...(lost.length > 0 ? [harm] : [])],
    summary: `Worker ${name} died${deaths.length > 1 ? ` ${times.text}` : ''}${lost.length > 0 ? `, and ${harm.text}` : ''}. It was last seen at ${new Date(sinceMs).toISOString()}`,
  };
  if (keepsDying) {
    const next =
      'check its log and its memory limit, and whether one task ran each time. Once it is fixed, dismiss its deaths';
    return [condition('crashing-worker', 'critical', { ...details, next })];
  }
  const next =
    lost.length === 0
      ? `check its log and its tasks. Then ${wasRestarted ? '' : 'start it again, or '}dismiss it`
      : `${remedyFor(lost, parts, new Set(tasks.flatMap(({ id, isJob }) => (isJob ? id : []))))}. ${PREVENTION}`;
  return [condition('lost-worker', affected + recent.length > 0 ? 'warning' : 'info', { ...details, next })];
}

/** A part that runs again cannot complete its chord, so it needs the step that the chord's own row gives. */
function remedyFor(lost: readonly string[], parts: ReadonlySet<string>, jobs: ReadonlySet<string>): string {
  const others = lost.filter((id) => !parts.has(id));
  if (others.length === 0) return CHORD_REMEDY;
  const remedy = [...new Set(others.map((id) => (jobs.has(id) ? JOB_REMEDY : TASK_REMEDY)))].join(', and ');
  return others.length < lost.length ? `for chords, ${CHORD_REMEDY}. Otherwise ${remedy}` : remedy;
}

function moreWorkers(rest: readonly Condition[]): Condition[] {
  if (rest[0] === undefined) return [];
  const more: Count = { text: pluralize(rest.length, 'more worker'), count: rest.length, list: 'workers' };
  const cost = rest.some((each) => each.cost === 'loses') ? 'loses' : 'delays';
  const details = { counts: [more], summary: `${more.text} died`, next: 'see the list of workers' };
  return [condition('lost-worker', rest[0].severity, { ...extentOf(rest), ...details, cost })];
}

function hung({ groupId, sinceMs, lostParts }: HungChord): Condition {
  const [{ id, name }] = lostParts as [HungChord['lostParts'][number]];
  const ids = lostParts.map((part) => part.id);
  const parts = taskCount(`${ids.length} of its parts`, ids);
  return condition('hung-chord', 'warning', {
    ...{ cost: 'loses', subject: id, sinceMs, affected: ids.length, counts: ids.length === 1 ? [] : [parts] },
    summary: `Chord ${groupId} cannot finish, because ${ids.length === 1 ? `its part ${name ?? id} was` : `${parts.text} were`} lost with a worker`,
    next: CHORD_REMEDY,
  });
}

function moreChords(rest: readonly Condition[]): Condition[] {
  // One lost part stands for each further chord. Its page shows the whole chord.
  const ids = rest.flatMap(({ subject }) => subject ?? []);
  const more = taskCount(pluralize(ids.length, 'more chord'), ids);
  const details = { ...extentOf(rest), counts: [more], summary: `${more.text} cannot finish`, next: CHORD_REMEDY };
  return rest.length === 0 ? [] : [condition('hung-chord', 'warning', { ...details, cost: 'loses' })];
}

/** No action can end such a chord, so it is an incident only for as long as its discarded call can be one. */
function stranded(chords: readonly StrandedChord[], nowMs: number): Condition[] {
  const latest = chords.toSorted((a, b) => b.drop.atMs - a.drop.atMs);
  return latest.slice(0, THRESHOLDS.maxChords).map(({ groupId, missing, drop }, at) => {
    const hasMore = at === THRESHOLDS.maxChords - 1 && latest.length > THRESHOLDS.maxChords;
    const [parts, calls] =
      missing === 1 ? ['a part', 'That is probably a call'] : ['parts', 'Those are probably calls'];
    const cause = `${calls} of ${drop.name ?? 'a task'} that ${drop.worker} discarded as unknown`;
    return condition('hung-chord', nowMs - drop.atMs > THRESHOLDS.staleMs ? 'info' : 'warning', {
      ...{ cost: 'loses', subject: groupId, sinceMs: drop.atMs, affected: missing },
      summary: `Chord ${groupId} waits for ${parts} that no queue or worker has. ${cause}${hasMore ? '. Further chords are not listed' : ''}`,
      next: 'deploy the task to all workers of its queue, and send the whole chord again',
    });
  });
}
