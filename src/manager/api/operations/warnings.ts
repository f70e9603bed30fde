/** The route for the warnings of the console's overview: the checks of `celeriac doctor`, schedules and events. */
import { describeSchedule } from '../../../beat/overview.ts';
import type { Celeriac } from '../../../client/app.ts';
import type { Warning } from '../context.ts';
import * as documents from '../documents.ts';
import type { EventSenders } from '../event-senders.ts';
import { NoInput, operation, pluralize } from './operation.ts';
import { broadcast } from './replies.ts';
import { sendsEvents } from './workers.ts';

/** Maximum number of overdue entries that get a warning each. If beat stops, all of them become overdue. */
const MAX_OVERDUE = 3;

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
      const [findings, ...others] = await Promise.all([
        examine(),
        orFailure('the schedules', scheduleWarnings(app)),
        orFailure('the events of workers', eventWarnings(app, eventSenders)),
      ]);
      const general = findings.map((finding): Warning => {
        return { kind: 'other', subject: null, summary: finding.text, ...finding };
      });
      return { warnings: [...general, ...others.flat()] };
    },
  }),
];

function warning(
  cost: Warning['cost'],
  kind: Warning['kind'],
  subject: string | null,
  summary: string,
  fix: string,
): Warning {
  return { cost, kind, subject, summary, text: `${summary}: ${fix}` };
}

async function scheduleWarnings(app: Celeriac): Promise<Warning[]> {
  const { entries, beat } = await describeSchedule(app);
  const overdue = entries
    .flatMap(({ name, overdueSeconds: seconds }) => (seconds === null ? [] : [{ name, seconds }]))
    .sort((a, b) => b.seconds - a.seconds);
  const late = (subject: string | null, summary: string): Warning =>
    warning('delays', 'overdue-schedule', subject, summary, 'check that beat is running');
  const isNeeded = entries.some(({ isEnabled }) => isEnabled);
  const noBeat = 'No beat is running, so no periodic task is sent';
  return [
    ...(beat.state === 'stopped' && isNeeded ? [warning('delays', 'no-beat', null, noBeat, 'start beat')] : []),
    ...(overdue.length > MAX_OVERDUE
      ? [late(null, `${overdue.length} periodic tasks are overdue`)]
      : overdue.map(({ name, seconds }) => late(name, `The periodic task "${name}" is ${lateness(seconds)} late`))),
  ];
}

function lateness(seconds: number): string {
  const minutes = Math.floor(seconds / 60);
  return minutes < 120 ? pluralize(minutes, 'minute') : pluralize(Math.floor(minutes / 60), 'hour');
}

async function eventWarnings(app: Celeriac, eventSenders: EventSenders): Promise<Warning[]> {
  if (app.config.celeriacHistoryMaxBytes === 0) return [];
  const stats = await broadcast(app, 'stats');
  return [...stats.keys()]
    .filter((node) => sendsEvents(eventSenders, node, stats.get(node)) === false)
    .sort()
    .map((node) => {
      const summary = `Worker ${node} sends no task events, so the history lacks its tasks`;
      return warning('surprises', 'no-events', node, summary, 'start it with -E, or the manager with --enable-events');
    });
}
