/** Lists what needs an operator's attention, each with the link or button that leads to its remedy. */
import type { ComponentChildren } from 'preact';
import { useApi } from '../api.ts';
import type { Api } from '../documents.ts';
import { link } from '../route.ts';
import { Card, Steady } from './basics.tsx';
import { counting, linkToTasks } from './count.tsx';
import { EnableEvents } from './coverage.tsx';
import { Advice, Sentence, type Phrase } from './sentence.tsx';

type Finding = Api<'WarningList'>['warnings'][number];

const COSTS = { loses: 'loses tasks', delays: 'delays tasks', surprises: 'may surprise' };
const ORDER = Object.keys(COSTS);

export function Warnings() {
  const { data, error } = useApi<Api<'WarningList'>>('cluster/warnings', 30_000);
  const all = data?.warnings.toSorted((a, b) => ORDER.indexOf(a.cost) - ORDER.indexOf(b.cost)) ?? [];
  // Findings about Redis, settings and the machine stay for weeks, and would hide an incident.
  const incidents = all.filter(({ kind }) => kind !== 'other');
  const setup = all.filter(({ kind }) => kind === 'other');
  return (
    <Card title="Needs attention">
      <Steady>
        <ul class="rows">
          {incidents.map((finding) => (
            <Row finding={finding} />
          ))}
          {incidents.length === 0 && (
            <li class={data === undefined && error === undefined ? 'quiet loading' : 'quiet'}>
              {data === undefined
                ? (error?.message ?? 'Checking…')
                : 'The checks of workers, queues and schedules found nothing.'}
            </li>
          )}
        </ul>
        {setup.length > 0 && (
          <details class="more">
            <summary>Findings about Redis, settings and this machine ({setup.length})</summary>
            <ul class="rows">
              {setup.map((finding) => (
                <Row finding={finding} />
              ))}
            </ul>
          </details>
        )}
      </Steady>
    </Card>
  );
}

function Row({ finding }: { finding: Finding }) {
  const { cost, kind, summary, counts } = finding;
  // The other kinds name queues, workers and schedules, and have a remedy instead of advice.
  const Text = kind === 'other' || kind === 'visibility-timeout' ? Advice : Sentence;
  return (
    <li>
      <span class={`state ${cost === 'loses' ? 'bad' : 'warn'}`}>{COSTS[cost]}</span>{' '}
      <Text links={counts?.map(phraseOf)}>{summary}</Text> {remedyOf(finding)}
    </li>
  );
}

function phraseOf({ text, count, list, filter, ids }: Api<'Counted'>): Phrase {
  if (ids !== undefined) return { text, href: linkToTasks(ids) };
  return { text, href: filter === undefined ? link(list) : counting(link(list, filter), count) };
}

function remedyOf({ kind, subject }: Finding): ComponentChildren {
  switch (kind) {
    case 'unconsumed-queue':
      return <a href={link('queues', subject ?? {})}>Open the queue</a>;
    case 'overdue-schedule':
    case 'no-beat':
      return <a href={link('schedules')}>Open the schedules</a>;
    case 'no-events':
      return subject === null ? <EnableEvents /> : <EnableEvents worker={subject} />;
    case 'lost-worker':
      return <a href={link('workers')}>See its tasks</a>;
    case 'hung-chord':
      return <a href={subject === null ? link('workers') : link('tasks', subject)}>See the lost part</a>;
    case 'dead-letters':
      return <a href={link('dead-letters')}>Open the dead letters</a>;
    case 'no-workers':
    case 'abandoned-tasks':
      return <a href={link('workers')}>Open the workers</a>;
    default:
      return null;
  }
}
