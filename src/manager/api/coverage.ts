/** Describes what a response about past tasks covers, what it lacks, and which setting provides that. */
import type { Celeriac } from '../../app/app.ts';
import type { Gap } from '../../features/history/chunk.ts';
import type { Coverage } from '../../features/history/coverage.ts';
import { parseStates, type TaskFilter } from '../../features/history/query.ts';
import type * as documents from './documents.ts';
import type { Source } from './to-document.ts';
import { pluralize } from './operations/operation.ts';

type Covered = Source<typeof documents.Coverage>;
type Missing = Covered['missing'][number];

/** The numbers of tasks in a response of which something is not known. */
export type Unknowns = Partial<Record<'queue' | 'wait' | 'name' | 'rare-names', number>>;

const SENT_EVENT = 'task_send_sent_event';
const UNKNOWNS: Readonly<Record<keyof Unknowns, (tasks: string) => Pick<Missing, 'setting' | 'text'>>> = {
  queue: (tasks) => ({
    setting: SENT_EVENT,
    text: `The queue of ${tasks} is not known, so no queue includes them. If Python workers run them, set ${SENT_EVENT} where they are sent.`,
  }),
  wait: (tasks) => ({
    setting: SENT_EVENT,
    text: `The wait of ${tasks} is not known, and is left out. If Python sends or runs them, set ${SENT_EVENT} where they are sent. Missed events and clocks that differ can also cause this.`,
  }),
  name: (tasks) => ({
    setting: SENT_EVENT,
    text: `The name of ${tasks} is not known, because no recorded event has it. That happens to tasks that began during a gap. With ${SENT_EVENT}, the sender reports it too.`,
  }),
  'rare-names': (tasks) => ({
    setting: 'celeriac_history_max_bytes',
    text: `There were more names than the statistics have space for, so the rows of the rarest ones leave out ${tasks}. Raise celeriac_history_max_bytes to keep more.`,
  }),
};

/** Returns the coverage of a response that is made of the tasks that match a filter. */
export async function coverageOfTasks(
  app: Celeriac,
  { since, state, group, error }: TaskFilter,
  unknowns: Unknowns,
): Promise<Covered> {
  const coverage = await app.history.coverage();
  const { sinceMs, failuresSinceMs, gaps, limitedBy } = coverage;
  const fromMs = since?.getTime() ?? -Infinity;
  const isOfFailures =
    (group ?? error) !== undefined || (state !== undefined && parseStates(state).every((each) => each === 'FAILURE'));
  const [what, reachMs, setting] = isOfFailures
    ? ['failures', failuresSinceMs, limitedBy.failures]
    : ['tasks, except for failures,', sinceMs, limitedBy.events];
  const missing = [...recorderMissing(app, coverage), ...eventsMissing(coverage), ...missingOf(unknowns)];
  if (setting !== null && fromMs < (reachMs ?? Infinity)) {
    const text = `Older ${what} have been removed from the history. Raise ${setting} to keep more.`;
    missing.push({ what: 'older', count: null, setting, text });
  }
  return { ...coverage, gaps: gapsSince(gaps, fromMs), missing };
}

/**
 * Returns the coverage of a response that is made of counters or samples.
 * @param needsEvents - false if the response is of use without any events
 */
export async function coverageOfStatistics(
  app: Celeriac,
  { fromMs, needsEvents }: { readonly fromMs: number; readonly needsEvents: boolean },
  unknowns: Unknowns,
): Promise<Covered> {
  const coverage = await app.history.coverage();
  const { sinceMs, gaps } = coverage.statistics;
  const missing = [...recorderMissing(app, coverage), ...(needsEvents ? eventsMissing(coverage) : [])];
  return { ...coverage, sinceMs, gaps: gapsSince(gaps, fromMs), missing: [...missing, ...missingOf(unknowns)] };
}

/** Explains why the rates of a queue are not known. */
export const RATES_MISSING: Missing = {
  what: 'queue',
  count: null,
  setting: SENT_EVENT,
  text: `Rates are counted in Redis while a queue has a backlog. Otherwise they are derived from the events of workers. For Python workers, that needs ${SENT_EVENT} where the tasks are sent.`,
};

export function gapsSince(gaps: readonly Gap[], sinceMs: number): Gap[] {
  return gaps.filter(({ toMs }) => toMs >= sinceMs);
}

function recorderMissing({ config }: Celeriac, { isRecording }: Coverage): Missing[] {
  if (isRecording) return [];
  const setting = config.celeriacHistoryMaxBytes === 0 ? 'celeriac_history_max_bytes' : null;
  const reason = setting === null ? '. One takes over within 13 seconds.' : `, because ${setting} is 0.`;
  return [{ what: 'recorder', count: null, setting, text: `No manager is recording${reason}` }];
}

function eventsMissing({ isRecording, hasEvents }: Coverage): Missing[] {
  if (!isRecording || hasEvents) return [];
  const setting = 'worker_send_task_events';
  const text = `The history has no task events. Workers send them only with ${setting}, or after an admin has turned them on.`;
  return [{ what: 'events', count: null, setting, text }];
}

function missingOf(unknowns: Unknowns): Missing[] {
  return (Object.entries(unknowns) as [keyof Unknowns, number][])
    .filter(([, count]) => count > 0)
    .map(([what, count]) => ({ what, count, ...UNKNOWNS[what](pluralize(count, 'task')) }));
}
