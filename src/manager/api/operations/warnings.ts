/** The route for the warnings of the console's overview: the checks of `celeriac doctor`, schedules and events. */
import type { z } from 'zod';
import { describeSchedule } from '../../../beat/overview.ts';
import type { Celeriac } from '../../../app/app.ts';
import type { DepartedWorker } from '../../../operations/history/departed-workers.ts';
import { withoutCommands } from '../../../util/values/command-advice.ts';
import type { Warning } from '../context.ts';
import * as documents from '../documents.ts';
import type { EventSenders } from '../event-senders.ts';
import { lostWorkers } from './incidents.ts';
import { isoTime, NoInput, operation, pluralize } from './operation.ts';
import { broadcastToProcesses } from './replies.ts';
import { sendsEvents } from './workers.ts';

type Counted = z.output<typeof documents.Counted>;

/** Maximum number of overdue entries that get a warning each. If beat stops, all of them become overdue. */
const MAX_OVERDUE = 3;
/** Maximum number of lost workers that get a warning each. */
const MAX_LOST = 10;
/** Maximum number of hung chords that get a warning each. */
const MAX_CHORDS = 5;

export const WARNING_OPERATIONS = [
  operation({
    id: 'listWarnings',
    method: 'get',
    path: '/cluster/warnings',
    summary: 'Run the checks of celeriac doctor, and check the schedules and the events of workers',
    input: NoInput,
    output: documents.WarningList,
    async handle({ app, examine, eventSenders }) {
      // An invalid schedule or an unreachable Redis of redbeat must not hide the other warnings.
      const orFailure = (check: string, warnings: Promise<Warning[]>): Promise<Warning[]> =>
        warnings.catch((error: unknown) => {
          app.logger.warn(`Cannot check ${check}`, { error });
          return [warning('surprises', 'other', null, `Cannot check ${check}`, "see the manager's log")];
        });
      const lost = lostWorkers(app);
      const [findings, ...others] = await Promise.all([
        examine(),
        orFailure('for lost workers', lost.then(lostWorkerWarnings)),
        orFailure(
          'for hung chords',
          lost.then((workers) => chordWarnings(app, workers)),
        ),
        orFailure('the schedules', scheduleWarnings(app)),
        orFailure('the events of workers', eventWarnings(app, eventSenders)),
      ]);
      const general = findings.map((finding): Warning => {
        const general = warning(finding.cost, finding.kind ?? 'other', null, withoutCommands(finding.text), '');
        return { ...general, next: null, ...finding };
      });
      return { warnings: [...general, ...others.flat()], redis: [] };
    },
  }),
];

function warning(
  cost: Warning['cost'],
  kind: Warning['kind'],
  subject: string | null,
  summary: string,
  fix: string,
  ...counts: Counted[]
): Warning {
  const severity = kind === 'other' || cost === 'surprises' ? 'info' : 'warning';
  return {
    cost,
    kind,
    severity,
    since: null,
    affected: null,
    next: fix,
    subject,
    summary,
    text: `${summary}: ${fix}`,
    ...(counts.length > 0 && { counts }),
  };
}

const countedTasks = (text: string, ids: string[]): Counted => ({ text, count: ids.length, list: 'tasks', ids });

/** Warns once for each name, unless the worker is back and all that it had is known to have gone on. */
function lostWorkerWarnings(lost: readonly DepartedWorker[]): Warning[] {
  const warnings = [...new Set(lost.map(({ name }) => name))].flatMap((name) => {
    const deaths = lost.filter((worker) => worker.name === name);
    const tasks = deaths.flatMap((worker) => worker.tasks);
    const lostIds = [...new Set(tasks.filter(({ state }) => state === 'LOST').map(({ id }) => id))];
    const lostTasks = lostIds.length;
    const isUnsettled = tasks.some(({ state }) => state === 'UNKNOWN' || state === 'PENDING');
    const [{ isBack, sinceMs }] = deaths as [(typeof deaths)[number]];
    if (isBack && lostTasks === 0 && !isUnsettled && deaths.every(({ unknowns }) => unknowns.length === 0)) return [];
    const times: Counted = { text: `${deaths.length} times`, count: deaths.length, list: 'workers' };
    const harm = countedTasks(`${pluralize(lostTasks, 'task')} ${lostTasks === 1 ? 'was' : 'were'} lost`, lostIds);
    const counts = [...(deaths.length > 1 ? [times] : []), ...(lostTasks > 0 ? [harm] : [])];
    const summary = `Worker ${name} died${deaths.length > 1 ? ` ${times.text}` : ''}${lostTasks > 0 ? `, and ${harm.text}` : ''}. It was last seen at ${isoTime(sinceMs)}`;
    const advice = lostTasks === 0 ? 'check its log and its tasks' : 'send what was lost again, and consider acks_late';
    return warning(lostTasks === 0 ? 'delays' : 'loses', 'lost-worker', name, summary, advice, ...counts);
  });
  if (warnings.length <= MAX_LOST) return warnings;
  const cost = warnings.slice(MAX_LOST).some((each) => each.cost === 'loses') ? 'loses' : 'delays';
  const count = warnings.length - MAX_LOST;
  const more: Counted = { text: pluralize(count, 'more worker'), count, list: 'workers' };
  const rest = warning(cost, 'lost-worker', null, `${more.text} died`, 'see the list of workers', more);
  return [...warnings.slice(0, MAX_LOST), rest];
}

async function chordWarnings(app: Celeriac, lost: readonly DepartedWorker[]): Promise<Warning[]> {
  const hung = (subject: string | null, summary: string, ...counts: Counted[]): Warning =>
    warning(
      'loses',
      'hung-chord',
      subject,
      summary,
      'revoke what was lost, send the chord again, and consider acks_late',
      ...counts,
    );
  const idsOf = ({ lostParts }: HungChord): string[] => lostParts.map(({ id }) => id);
  const chords = await hungChords(app, lost);
  const warnings = chords.slice(0, MAX_CHORDS).map((chord) => {
    const { groupId, lostParts } = chord;
    const [{ id, name }] = lostParts as [(typeof lostParts)[number]];
    const because = (parts: string): string => `Chord ${groupId} cannot finish, because ${parts} lost with a worker`;
    if (lostParts.length === 1) return hung(id, because(`its part ${name ?? id} was`));
    const parts = countedTasks(`${lostParts.length} of its parts`, idsOf(chord));
    return hung(id, because(`${parts.text} were`), parts);
  });
  // One lost part stands for each further chord. Its page shows the whole chord.
  const ids = chords.slice(MAX_CHORDS).flatMap((chord) => idsOf(chord).slice(0, 1));
  const more = countedTasks(pluralize(ids.length, 'more chord'), ids);
  return ids.length === 0 ? warnings : [...warnings, hung(null, `${more.text} cannot finish`, more)];
}

async function scheduleWarnings(app: Celeriac): Promise<Warning[]> {
  const { entries, beat } = await describeSchedule(app);
  const overdue = entries
    .flatMap(({ name, overdueSeconds: seconds }) => (seconds === null ? [] : [{ name, seconds }]))
    .sort((a, b) => b.seconds - a.seconds);
  const late = (subject: string | null, summary: string, ...counts: Counted[]): Warning =>
    warning('delays', 'overdue-schedule', subject, summary, 'check that beat is running', ...counts);
  const all: Counted = { text: `${overdue.length} periodic tasks`, count: overdue.length, list: 'schedules' };
  const isNeeded = entries.some(({ isEnabled }) => isEnabled);
  const hasTwoBeats = ['redbeat', 'settings'].every((source) => entries.some((entry) => entry.source === source));
  const noBeat = hasTwoBeats
    ? 'A beat has stopped, so its periodic tasks are not sent'
    : 'No beat is running, so no periodic task is sent';
  return [
    ...(beat.state === 'stopped' && isNeeded ? [warning('delays', 'no-beat', null, noBeat, 'start beat')] : []),
    ...(overdue.length > MAX_OVERDUE
      ? [late(null, `${all.text} are overdue`, all)]
      : overdue.map(({ name, seconds }) => late(name, `The periodic task "${name}" is ${lateness(seconds)} late`))),
  ];
}

function lateness(seconds: number): string {
  const minutes = Math.floor(seconds / 60);
  return minutes < 120 ? pluralize(minutes, 'minute') : pluralize(Math.floor(minutes / 60), 'hour');
}

async function eventWarnings(app: Celeriac, eventSenders: EventSenders): Promise<Warning[]> {
  if (app.config.celeriacHistoryMaxBytes === 0) return [];
  const stats = await broadcastToProcesses(app, 'stats');
  return [...stats.keys()]
    .filter((node) => sendsEvents(eventSenders, node, stats.get(node) ?? []) === false)
    .sort()
    .map((node) => {
      const summary = `Worker ${node} sends no task events, so the history lacks its tasks`;
      const fix = 'start it with -E, or the manager with --enable-events';
      return warning('surprises', 'no-events', node, summary, fix);
    });
}

interface HungChord {
  readonly groupId: string;
  readonly lostParts: { readonly id: string; readonly name: string | null }[];
}

/**
 * Finds the chords that cannot finish, because a part was lost with its worker. Such a chord fails once the part is
 * rerun or revoked. A chord whose part is merely slow or waiting may still finish, and is not reported.
 */
async function hungChords(app: Celeriac, workers: readonly DepartedWorker[]): Promise<HungChord[]> {
  const tasks = workers.flatMap((worker) => worker.tasks).filter(({ state }) => state === 'LOST');
  const counted = await app.history.failedLostParts(tasks.map(({ id }) => id));
  const lost = new Map(tasks.filter(({ id }) => !counted.has(id)).map(({ id, name }) => [id, name]));
  const backend = await app.backend();
  if (lost.size === 0 || !backend.isEnabled) return [];
  const [past, metas] = await Promise.all([app.history.past(), backend.fetchMany([...lost.keys()])]);
  const groups = new Map<string, HungChord>();
  for (const [at, [id, name]] of [...lost].entries()) {
    // A celeriac worker reports the group in its events. A Python worker stores it with the state STARTED.
    const meta = metas[at];
    const groupId = past.task(id)?.groupId ?? (meta instanceof Error ? null : meta?.groupId);
    if (groupId == null) continue;
    groups.set(groupId, { groupId, lostParts: [...(groups.get(groupId)?.lostParts ?? []), { id, name }] });
  }
  // Only a chord that is still counting its parts has a size. A plain group has none.
  const sizes = await Promise.all([...groups.keys()].map((groupId) => backend.chords.size(groupId)));
  return [...groups.values()].filter((_, at) => sizes[at] !== null);
}
