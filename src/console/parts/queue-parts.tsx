/** Links, figures and buttons of queues, which several views show. */
import { path, post, useApi } from '../api.ts';
import type { ActionResult, Api, Condition, Queue, QueueTrend, WaitingTask } from '../documents.ts';
import { duration, rate } from '../format.ts';
import { link } from '../route.ts';
import { Action, Check, forEach, useTarget, Warning } from './action.tsx';
import { State, Unknown } from './basics.tsx';
import { conditionsOf } from './conditions.tsx';
import { Count } from './count.tsx';
import { Menu } from './menu.tsx';
import { Sentence } from './sentence.tsx';
import { Sparkline } from './sparkline.tsx';
import type { Column } from './table.tsx';

export const waitingIn = ({ queued, limited }: Queue): number => queued + limited;

/** Sorts first the queues that have a condition, in the manager's order, then those that cannot move, then by depth. */
export function worstFirst(queues: readonly Queue[], conditions: readonly Condition[]): Queue[] {
  const rankOf = (queue: Queue): number => {
    const [worst] = conditionsOf(conditions, 'queue', queue.name);
    const canMove = queue.paused_since === null && (queue.consumers.length > 0 || waitingIn(queue) === 0);
    return worst === undefined ? conditions.length + Number(canMove) : conditions.indexOf(worst);
  };
  return queues.toSorted(
    (a, b) => rankOf(a) - rankOf(b) || waitingIn(b) - waitingIn(a) || b.dead_letters - a.dead_letters,
  );
}

export const NO_QUEUES = 'There is no queue yet. A queue appears when a task is sent to it, or a worker consumes it.';

/** Returns the columns that the overview shares with the list of queues. */
export function queueColumns(conditions: readonly Condition[], trendOf: (queue: Queue) => QueueTrend | undefined) {
  return {
    name: {
      title: 'Queue',
      kind: 'wide',
      cell: (queue) => <QueueStatus queue={queue} conditions={conditions} />,
      sortBy: ({ name }) => name,
    },
    longestWait: {
      title: 'Longest wait',
      kind: 'number',
      cell: (queue) => <LongestWait queue={queue} />,
      sortBy: ({ oldest_seconds }) => oldest_seconds,
    },
    trend: { title: 'Trend', cell: (queue) => <DepthSparkline name={queue.name} trend={trendOf(queue)} /> },
    untilEmpty: {
      title: 'Until empty',
      kind: 'number',
      cell: (queue) => <TimeUntilEmpty queue={queue} trend={trendOf(queue)} />,
    },
  } satisfies Record<string, Column<Queue>>;
}

/** A queue's name, with the reason if its tasks do not start. */
function QueueStatus({ queue, conditions }: { queue: Queue; conditions: readonly Condition[] }) {
  const { name, paused_since, consumers } = queue;
  const isStalled = conditionsOf(conditions, 'queue', name).some(({ kind }) => kind === 'stalled-queue');
  const status = paused_since === null ? (consumers.length === 0 ? 'no consumer' : isStalled && 'stalled') : 'paused';
  return (
    <div class="lines">
      <QueueLink name={name} />{' '}
      {status && <State of={status} isQuiet={status === 'no consumer' && waitingIn(queue) === 0} />}
    </div>
  );
}

type WaitingState = WaitingTask['state'];

/** Returns the address of the waiting tasks of one queue, or of all. `due` selects those that `waitingIn` counts. */
export const waitingLink = (queue: string | undefined, state: WaitingState | 'due', name?: string): string =>
  link('waiting', { queue, state, name });

/** Counts the tasks that the list of waiting tasks shows in this state, wherever they are kept. */
export function countOf({ queued, limited, scheduled, in_workers: inWorkers }: Queue, state: WaitingState): number {
  return { queued, limited, scheduled: scheduled + inWorkers.scheduled, reserved: inWorkers.reserved }[state];
}

export function WaitingCount({ queue, state }: { queue: Queue; state: WaitingState }) {
  return <Count of={countOf(queue, state)} href={waitingLink(queue.name, state)} />;
}

/** The age of a queue's oldest message. Python's messages have no send time, so theirs counts from when they were first seen. */
function LongestWait({ queue }: { queue: Queue }) {
  const { name, oldest_seconds: seconds, oldest_is_exact: isExact, queued } = queue;
  if (seconds !== null && (isExact || seconds > 0))
    return (
      <a href={waitingLink(name, 'due')}>
        {!isExact && '> '}
        {duration(seconds)}
      </a>
    );
  if (queued > 0 || seconds !== null)
    return <Unknown why="No message is due, or the first does not say when it was sent" />;
  return <span class="quiet">–</span>;
}

/** Returns the address of the tasks behind a rate: those that have come and still wait, or that started lately. */
export const rateLink = (queue: string, direction: 'in' | 'out'): string =>
  direction === 'in' ? waitingLink(queue, 'due') : link('tasks', { step: 'STARTED', queue, since: '5m' });

/** A queue's depth over time. It links to the queue's page, whose chart links each point. */
function DepthSparkline({ name, trend }: { name: string; trend: QueueTrend | undefined }) {
  return (
    <a href={link('queues', name)}>
      <Sparkline values={trend?.series.depth ?? []} label={`Depth of ${name}`} />
    </a>
  );
}

export const QueueLink = ({ name }: { name: string }) => <a href={link('queues', name)}>{name}</a>;

/** The trend comes from samples, which are older than the queue's counts. Where they disagree, the counts decide. */
export function TimeUntilEmpty({ queue, trend }: { queue: Queue | undefined; trend: QueueTrend | undefined }) {
  const { seconds_until_empty: seconds = null, growth = null } = trend ?? {};
  if (queue === undefined ? seconds === 0 : waitingIn(queue) === 0) return <span class="quiet">is empty</span>;
  if (seconds === 0) return <Unknown why="The queue was empty at the last sample" />;
  const href = waitingLink(queue?.name ?? trend?.name, 'due');
  if (seconds !== null) return <a href={href}>{duration(seconds)}</a>;
  if (growth === null) return <Unknown why="The manager has too few samples of this queue" />;
  return growth > 0 ? (
    <a class="bad" href={href}>
      grows by {rate(growth)}
    </a>
  ) : (
    <span class="warn">does not shrink</span>
  );
}

export function Rate({ trend, of: direction }: { trend: QueueTrend | undefined; of: 'in' | 'out' }) {
  const value = trend?.rates[direction] ?? null;
  if (value === null) return <Unknown why="The queue has no backlog to measure, and no events name it" />;
  return trend?.rates.source === 'events' && value > 0 ? (
    <span title="Derived from the events that name this queue">≥ {rate(value)}</span>
  ) : (
    <>{rate(value)}</>
  );
}

export function QueueActions({ queues, on }: { queues: readonly Queue[]; on: string }) {
  const run = (verb: string, chosen: readonly Queue[]) => (): Promise<ActionResult> =>
    forEach(chosen, ({ name }) => post(path`cluster/queues/${name}/${verb}`), {
      noun: 'queue',
      done: `${verb}d`,
      linkTo: () => link('queues'),
    });
  const targetOf = useTarget('queue', on);
  const paused = queues.filter(({ paused_since }) => paused_since !== null);
  const active = queues.filter(({ paused_since }) => paused_since === null);
  return (
    <>
      {paused.length > 0 && <Action label="Resume" on={targetOf(paused)} run={run('resume', paused)} />}
      <Menu on={on}>
        {active.length > 0 && (
          <Action
            label="Pause"
            on={targetOf(active)}
            asks="Workers take no more tasks from a paused queue until you resume it. Running tasks finish."
            run={run('pause', active)}
          >
            <PythonConsumers queues={active} />
          </Action>
        )}
        <Action
          label="Purge"
          on={on}
          isDangerous
          asks={
            <>
              This deletes the messages that are queued or limited, now{' '}
              {queues.map((queue, at) => (
                <>
                  {at > 0 && ', '}
                  <Count of={waitingIn(queue)} noun="message" href={waitingLink(queue.name, 'due')} /> in {queue.name}
                </>
              ))}
              . It cannot be undone. A job among them is cancelled, or fails and can be resumed if it has started.
            </>
          }
          run={run('purge', queues)}
        >
          {queues.map(({ name }) => (
            <DueLater key={name} queue={name} />
          ))}
        </Action>
      </Menu>
    </>
  );
}

function DueLater({ queue }: { queue: string }) {
  const check = useApi<Api<'DueLater'>>(path`cluster/queues/${queue}/purge`, 60_000);
  const notice = check.data?.notice;
  const links = [{ text: /[\d,]+ \w+/u.exec(notice ?? '')?.[0] ?? '0', href: link('waiting', { queue }) }];
  return (
    <Check of={[check]}>
      {notice && (
        <Warning>
          <Sentence links={links}>{notice}</Sentence>
        </Warning>
      )}
    </Check>
  );
}

function PythonConsumers({ queues }: { queues: readonly Queue[] }) {
  const list = useApi<Api<'WorkerList'>>('cluster/workers', 60_000);
  const names = (list.data?.workers ?? [])
    .filter(({ name, language }) => language !== 'node' && queues.some(({ consumers }) => consumers.includes(name)))
    .map(({ name }) => name);
  return (
    <Check of={[list]}>
      {names.length > 0 && (
        <Warning>
          Python workers may still run prefetched tasks, and consume the queue again after a restart: {names.join(', ')}
          .
        </Warning>
      )}
    </Check>
  );
}
