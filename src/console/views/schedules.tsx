import { path, post, query, useApi } from '../api.ts';
import type { ActionResult, Api, Schedule } from '../documents.ts';
import { count, duration, pluralize } from '../format.ts';
import { Action, forEach, NoAction, useTarget } from '../parts/action.tsx';
import { Card, Empty, Loaded, Page, RelativeTime, State, Unknown } from '../parts/basics.tsx';
import { ActiveFilters, TextFilter } from '../parts/filters.tsx';
import { Menu } from '../parts/menu.tsx';
import { Advice, SettingLink } from '../parts/sentence.tsx';
import { Table } from '../parts/table.tsx';
import { link, setParams, type Route } from '../route.ts';

const BEAT = {
  running: 'A beat is running',
  stopped: 'No beat is running',
  unknown: 'It is unknown if a beat is running',
};

const PAGE_SIZE = 200;
const SMALLER_UNITS: Partial<Record<string, [number, string]>> = {
  minute: [60, 'seconds'],
  hour: [60, 'minutes'],
  day: [24, 'hours'],
};

export function Schedules({ params: { search, cursor } }: Route) {
  const offset = Number(cursor) || 0;
  const entries = useApi<Api<'ScheduleList'>>(
    `schedules${query({ search, offset: String(offset), limit: String(PAGE_SIZE) })}`,
    5000,
  );
  return (
    <Page title="Schedules" actions={<TextFilter name="search" label="Search" value={search} hint="part of a name" />}>
      <Loaded from={entries}>
        {({ schedules, total, beat }) => (
          <Card
            title={titleOf(beat.state, schedules)}
            aside={<Pages offset={offset} shown={schedules.length} total={total} />}
          >
            <p class={beat.state === 'stopped' ? 'prose bad' : 'prose quiet'}>
              <Advice>{beat.detail}</Advice>
            </p>
            {schedules.length === 0 && (search !== undefined || total > 0) ? (
              <Empty>
                {total > 0 ? 'This page has no entries.' : 'No entry has such a name.'} <ActiveFilters />
              </Empty>
            ) : (
              <ScheduleTable key={`${offset} ${search}`} schedules={schedules} />
            )}
          </Card>
        )}
      </Loaded>
    </Page>
  );
}

function Pages({ offset, shown, total }: { offset: number; shown: number; total: number }) {
  const goTo = (to: number) => () => setParams({ cursor: to > 0 ? String(to) : undefined });
  const isPart = shown > 0 && (offset > 0 || total > PAGE_SIZE);
  return (
    <>
      <span class="quiet">
        {isPart && `${count(offset + 1)}–${count(offset + shown)} of `}
        {pluralize(total, 'schedule')}
      </span>
      {offset > 0 && <button onClick={goTo(Math.min(offset, total) - PAGE_SIZE)}>Previous</button>}
      {offset + PAGE_SIZE < total && <button onClick={goTo(offset + PAGE_SIZE)}>Next</button>}
    </>
  );
}

/** Entries from different sources are sent by different beats, and `stopped` may then apply to only one. */
function titleOf(state: keyof typeof BEAT, schedules: readonly Schedule[]): string {
  const hasSeveralBeats = new Set(schedules.map(({ source }) => source)).size > 1;
  return state === 'stopped' && hasSeveralBeats ? 'A beat is not running' : BEAT[state];
}

const stateOf = ({ enabled, overdue_seconds }: Schedule): string =>
  overdue_seconds === null ? (enabled ? 'enabled' : 'disabled') : 'overdue';

function ScheduleTable({ schedules }: { schedules: readonly Schedule[] }) {
  return (
    <Table
      label="Schedules"
      rows={schedules.toSorted((a, b) => (b.overdue_seconds ?? 0) - (a.overdue_seconds ?? 0))}
      keyOf={({ name }) => name}
      empty={
        <>
          The manager knows no periodic tasks. It reads them from redbeat, or from the settings{' '}
          <SettingLink name="beat_schedule" /> and <SettingLink name="celeriac_python_beat_schedule" />.
        </>
      }
      selection={{
        labelOf: ({ name }) => name,
        actions: (selected) => <EntryActions entries={selected} on={pluralize(selected.length, 'schedule')} />,
      }}
      columns={[
        { title: 'State', cell: (entry) => <State of={stateOf(entry)} /> },
        { title: 'Entry', kind: 'name', cell: ({ name }) => name, sortBy: ({ name }) => name },
        {
          title: 'Task',
          kind: 'name',
          cell: ({ task }) => (task === null ? '–' : <a href={link('statistics', task)}>{task}</a>),
          sortBy: ({ task }) => task,
        },
        {
          title: 'Schedule',
          kind: 'wide',
          cell: ({ schedule, source }) => (
            <div class="lines">
              <Timing schedule={schedule} /> {source === 'python' && <span class="quiet">sent by Python's beat</span>}
            </div>
          ),
        },
        {
          title: 'Last sent',
          kind: 'number',
          cell: ({ last_run }) =>
            last_run === null ? <Unknown why="No run of this entry is recorded" /> : <RelativeTime time={last_run} />,
          sortBy: ({ last_run }) => last_run,
        },
        {
          title: 'Latest outcome',
          cell: (entry) => <Outcome entry={entry} />,
          sortBy: ({ latest_outcome }) => latest_outcome?.state ?? null,
        },
        {
          title: 'Next run',
          kind: 'number',
          cell: ({ next_run, overdue_seconds }) =>
            overdue_seconds === null ? (
              <RelativeTime time={next_run} />
            ) : (
              <span class="bad">{duration(overdue_seconds)} late</span>
            ),
          sortBy: ({ next_run }) => next_run,
        },
        { title: 'Actions', kind: 'end', cell: (entry) => <EntryActions entries={[entry]} on={entry.name} /> },
      ]}
    />
  );
}

/** Shortens Celery's text of a schedule, such as `<freq: 15.00 minutes>`. */
function Timing({ schedule }: { schedule: string }) {
  const [, amount, unit] = /^<freq: ([\d.]+) (\w+)>$/u.exec(schedule) ?? [];
  if (unit !== undefined) {
    // Celery rounds to two decimals, so a fraction is given in the next smaller unit.
    const [factor, smaller] = Number.isInteger(Number(amount)) ? [] : (SMALLER_UNITS[unit.replace(/s$/u, '')] ?? []);
    return <>every {factor ? `${Math.round(Number(amount) * factor)} ${smaller}` : `${Number(amount)} ${unit}`}</>;
  }
  const [, fields, zone] = /^<crontab: (.*) \(m\/h\/dM\/MY\/d\)(.*)>$/u.exec(schedule) ?? [];
  if (fields === undefined) return <code>{schedule.replace(/^<|>$/gu, '')}</code>;
  return (
    <>
      <code title="minute, hour, day of the month, month, day of the week">{fields}</code>
      {zone}
    </>
  );
}

function Outcome({ entry: { latest_outcome: run } }: { entry: Schedule }) {
  if (run === null) return <Unknown why="No event shows how the latest run of this entry ended" />;
  return (
    <a href={link('tasks', run.id)} title={run.exception ?? undefined}>
      <State of={run.state} /> <RelativeTime time={run.time} />
    </a>
  );
}

/** Offers each action for those of the entries that allow it. */
function EntryActions({ entries, on }: { entries: readonly Schedule[]; on: string }) {
  const targetOf = useTarget('schedule', on);
  const offer = (label: string, verb: string, done: string, chosen: readonly Schedule[], asks?: string) => {
    const run = (): Promise<ActionResult> =>
      forEach(chosen, ({ name }) => post(path`schedules/${name}/${verb}`), {
        noun: 'schedule',
        done,
        linkTo: () => link('schedules'),
      });
    return chosen.length > 0 && <Action label={label} on={targetOf(chosen)} asks={asks} run={run} />;
  };
  const runnable = entries.filter(({ can_run }) => can_run);
  const switchable = entries.filter(({ can_disable }) => can_disable);
  if (runnable.length + switchable.length === 0)
    return (
      <NoAction>
        The manager does not know the arguments of these entries, and can disable only those of redbeat.
      </NoAction>
    );
  const tasks = runnable.map(({ task }) => task).join(', ');
  const [enabled, disabled] = [switchable.filter((each) => each.enabled), switchable.filter((each) => !each.enabled)];
  return (
    <Menu on={on}>
      {offer('Run now', 'run', 'sent', runnable, `This sends ${tasks} now. The schedule stays as it is.`)}
      {offer(
        'Disable',
        'disable',
        'disabled',
        enabled,
        'Beat sends no task for a disabled schedule until you enable it again.',
      )}
      {offer('Enable', 'enable', 'enabled', disabled)}
    </Menu>
  );
}
