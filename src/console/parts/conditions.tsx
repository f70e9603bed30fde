/** Shows the manager's verdict on health. All views share one response, and keep its order. */
import { createContext, type ComponentChildren } from 'preact';
import { useContext, useRef } from 'preact/hooks';
import { useApi, type Resource } from '../api.ts';
import type { Api, Condition } from '../documents.ts';
import { absolute, count, duration, pluralize, secondsSince } from '../format.ts';
import { link, route } from '../route.ts';
import { Card, State, Steady } from './basics.tsx';
import { counting, linkToTasks } from './count.tsx';
import { EnableEvents } from './coverage.tsx';
import { Advice, Sentence, type Phrase } from './sentence.tsx';

const EVERY_MS = 15_000;
/** More lines of incidents would push the queues and the throughput off a screen of 1280 by 720 pixels. */
const LINES_SHOWN = 9;
const CHARACTERS_PER_LINE = 130;

export const Health = createContext<Resource<Api<'WarningList'>>>({ data: undefined, error: undefined });

/** Hook that polls the value of `Health`. The checks are costly, so of all views only the overview asks on opening. */
export function useHealth(isAllowed: boolean): Resource<Api<'WarningList'>> {
  const current = route.use();
  const visits = useRef({ last: current, total: 0 });
  if (current.view === '' && current !== visits.current.last)
    visits.current = { last: current, total: visits.current.total + 1 };
  return useApi(isAllowed ? 'cluster/warnings' : null, EVERY_MS, String(visits.current.total));
}

/** Hook that returns the incidents, the worst first. */
export const useConditions = (): Condition[] =>
  useContext(Health).data?.warnings.filter(({ severity }) => severity !== 'info') ?? [];

/** The name of a kind ends with the type of its subject. */
export const conditionsOf = (all: readonly Condition[], type: 'queue' | 'task', name: string): Condition[] =>
  all.filter(({ kind, subject }) => subject === name && kind.endsWith(`-${type}`));

const blocksWrites = ({ kind }: Condition): boolean => kind === 'redis-full' || kind === 'redis-refuses-writes';

/** The first line of every view while Redis refuses writes, because every view is then stale or incomplete. */
export function RedisAlert() {
  return (
    <Steady>
      {useConditions()
        .filter(blocksWrites)
        .map(({ summary, next }) => (
          <p class="hint alarm">
            <strong>
              <Sentence>{summary}</Sentence>
            </strong>{' '}
            {next !== null && <Advice>{next}</Advice>}
          </p>
        ))}
    </Steady>
  );
}

export function Verdict() {
  const { data, error } = useContext(Health);
  const all = useConditions();
  const incidents = all.filter((condition) => !blocksWrites(condition));
  const first = firstLines(incidents);
  const further = incidents.slice(first.length);
  // Findings about Redis, settings and the machine stay for weeks, and would hide an incident.
  const notes = data?.warnings.filter(({ severity }) => severity === 'info') ?? [];
  const noun = all.length > incidents.length ? 'other problem' : 'problem';
  const isKnown = data !== undefined && error === undefined;
  const found = `${pluralize(incidents.length, noun)} ${incidents.length === 1 ? 'needs' : 'need'} attention`;
  return (
    <Steady>
      <div class={`verdict ${incidents[0]?.severity ?? (isKnown && all.length === 0 ? 'healthy' : '')}`}>
        <Card title={incidents.length > 0 ? found : isKnown ? `No ${noun}s found` : 'Health is not known'}>
          {!isKnown && <p class={error ? 'prose quiet' : 'prose quiet loading'}>{error?.message ?? 'Checking…'}</p>}
          <Rows conditions={first} />
          <div class="folds">
            <Fold title={pluralize(further.length, 'more problem')} conditions={further} />
            <Fold title={`Findings that are not incidents (${notes.length})`} conditions={notes} />
          </div>
        </Card>
      </div>
    </Steady>
  );
}

/** Returns the conditions that fit into `LINES_SHOWN`, and at least the worst one. */
function firstLines(conditions: readonly Condition[]): Condition[] {
  const linesOf = (text: string | null): number => Math.ceil((text?.length || 1) / CHARACTERS_PER_LINE);
  let lines = 0;
  return conditions.filter(({ summary, next }, at) => {
    lines += linesOf(summary) + linesOf(next);
    return at === 0 || lines <= LINES_SHOWN;
  });
}

/** Lists the conditions of one queue or task type on its page. */
export function ConditionsOf({ type, name }: { type: 'queue' | 'task'; name: string }) {
  const conditions = conditionsOf(useConditions(), type, name);
  return (
    <Steady>
      {conditions.length > 0 && (
        <div class="card">
          <Rows conditions={conditions} hasLinks={false} />
        </div>
      )}
    </Steady>
  );
}

function Fold({ title, conditions }: { title: string; conditions: readonly Condition[] }) {
  if (conditions.length === 0) return null;
  return (
    <details class="more">
      <summary>{title}</summary>
      <Rows conditions={conditions} />
    </details>
  );
}

function Rows({ conditions, hasLinks = true }: { conditions: readonly Condition[]; hasLinks?: boolean }) {
  if (conditions.length === 0) return null;
  return (
    <ul class="rows conditions">
      {conditions.map((condition) => {
        const { severity, kind, summary, counts, next, since, affected } = condition;
        // The other kinds name queues, workers and schedules, whose names must not become links to settings.
        const Text = kind === 'other' || kind === 'visibility-timeout' ? Advice : Sentence;
        const isCounted = !affected || counts?.some((each) => each.count === affected);
        return (
          <li>
            <State of={severity} />
            <div>
              <p>
                <Text links={counts?.map(phraseOf)}>{summary}</Text>
              </p>
              {next !== null && (
                <p class="quiet">
                  <Advice>{next}</Advice>
                </p>
              )}
            </div>
            <div>
              <p>{hasLinks && remedyOf(condition)}</p>
              <p class="quiet">
                {!isCounted && `${count(affected)} affected `}
                <time dateTime={since} title={absolute(since)}>
                  for {condition.since_is_first_seen && 'at least '}
                  {duration(Math.max(1, secondsSince(since)))}
                </time>
              </p>
            </div>
          </li>
        );
      })}
    </ul>
  );
}

function phraseOf({ text, count: total, list, filter, ids }: Api<'Counted'>): Phrase {
  if (ids !== undefined) return { text, href: linkToTasks(ids) };
  return { text, href: filter === undefined ? link(list) : counting(link(list, filter), total) };
}

function remedyOf({ kind, subject }: Condition): ComponentChildren {
  if (kind.endsWith('-queue'))
    return <a href={link('queues', subject ?? {})}>Open the queue{subject === null && 's'}</a>;
  // These calls have no runs in the statistics, and the summary links to them.
  if (kind === 'dropped-task') return null;
  if (kind.endsWith('-task'))
    return <a href={link('statistics', subject ?? {}, { period: '1h' })}>Open the statistics</a>;
  if (kind.endsWith('-schedule') || kind === 'no-beat') return <a href={link('schedules')}>Open the schedules</a>;
  switch (kind) {
    case 'no-events':
      return subject === null ? <EnableEvents /> : <EnableEvents worker={subject} />;
    case 'lost-worker':
    case 'crashing-worker':
      return <a href={link('workers', subject ?? {})}>{subject === null ? 'Open the workers' : 'See its tasks'}</a>;
    case 'failing-worker':
      return <a href={link('errors', { worker: subject ?? undefined })}>See its errors</a>;
    case 'hung-chord':
      return <a href={subject === null ? link('workers') : link('tasks', subject)}>See the chord</a>;
    case 'dead-letters':
      return <a href={link('dead-letters')}>Open the dead letters</a>;
    case 'redis-nearly-full':
      return <a href={link('queues')}>Open the queues</a>;
    case 'no-workers':
    case 'abandoned-tasks':
      return <a href={link('workers')}>Open the workers</a>;
    default:
      return null;
  }
}
