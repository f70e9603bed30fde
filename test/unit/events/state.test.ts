import { describe, expect, test } from '@jest/globals';
import { EventRates } from '../../../src/events/rates.ts';
import type { ReceivedEvent } from '../../../src/events/receiver.ts';
import { Uuid } from '../../../src/protocol/values/typed-values.ts';
import { ClusterState, type ClusterStateOptions } from '../../../src/events/state.ts';

let clock = 0;
const event = (type: string, fields: Record<string, unknown> = {}): ReceivedEvent => {
  clock += 1;
  return {
    type,
    hostname: 'w@h',
    pid: 1,
    utcoffset: 0,
    timestamp: 1000 + clock,
    local_received: 1000,
    clock,
    ...fields,
  };
};
const stateAfter = (events: readonly ReceivedEvent[], options: ClusterStateOptions = {}): ClusterState => {
  const state = new ClusterState(options);
  events.forEach(state.event);
  return state;
};
const received = (uuid: string, fields: Record<string, unknown> = {}): ReceivedEvent =>
  event('task-received', { uuid, name: 'tasks.add', args: '(1,)', kwargs: '{}', parent_id: null, ...fields });

describe('worker state from events', () => {
  test('a worker is alive for three heartbeat intervals after its last event, or until worker-offline', () => {
    const state = stateAfter([event('worker-online', { freq: 2, active: 1, loadavg: [1, 2, 3] })]);
    const worker = state.workers.get('w@h');
    expect([worker?.isAlive(1005.9), worker?.isAlive(1006)]).toEqual([true, false]);
    state.event(event('worker-heartbeat', { freq: 5, local_received: 1010 }));
    // A requested heartbeat has fewer fields. The known values are kept.
    expect(worker).toMatchObject({ freq: 5, active: 1, loadavg: [1, 2, 3] });
    expect(state.aliveWorkers(1019)).toHaveLength(1);
    state.event(event('worker-offline'));
    expect([state.workers.size, worker?.isAlive(1010)]).toEqual([0, false]);
  });

  test('a worker first seen in a task event counts as alive for three minutes', () => {
    const worker = stateAfter([event('task-started', { uuid: 't' })]).workers.get('w@h');
    expect([worker?.isAlive(1179), worker?.isAlive(1180)]).toEqual([true, false]);
  });

  test('onNodeJoin and onNodeLeave are called, and an unknown worker that goes offline triggers only onNodeLeave', () => {
    const told: string[] = [];
    const options = {
      onNodeJoin: ({ hostname }: { hostname: string }) => told.push(`+${hostname}`),
      onNodeLeave: ({ hostname }: { hostname: string }) => told.push(`-${hostname}`),
    };
    stateAfter(
      [
        event('worker-heartbeat', { hostname: 'a' }),
        event('worker-heartbeat', { hostname: 'a' }),
        event('worker-offline', { hostname: 'b' }),
        event('worker-offline', { hostname: 'a' }),
      ],
      options,
    );
    expect(told).toEqual(['+a', '-b', '-a']);
  });
});

describe('task state from events', () => {
  test('an out-of-order event adds its fields but does not change the state', () => {
    const state = stateAfter([
      event('task-succeeded', { uuid: 't', result: '3', runtime: 0.5 }),
      received('t', { result: 'never' }),
      event('task-started', { uuid: 't' }),
    ]);
    const task = state.tasks.get('t');
    expect([task?.state, task?.name, task?.get('result'), task?.get('args')]).toEqual([
      'SUCCESS',
      'tasks.add',
      '3',
      '(1,)',
    ]);
    expect([...(task?.times.keys() ?? [])]).toEqual(['succeeded', 'received', 'started']);
    expect(task?.isReady).toBe(true);
  });

  test('a retry event always sets the state, and so does the next event', () => {
    const state = stateAfter([
      received('t'),
      event('task-started', { uuid: 't' }),
      event('task-retried', { uuid: 't', exception: 'E()' }),
    ]);
    expect(state.tasks.get('t')?.state).toBe('RETRY');
    state.event(received('t', { retries: 1 }));
    expect(state.tasks.get('t')?.state).toBe('RECEIVED');
  });

  test('a custom event type sets a custom task state', () => {
    expect(stateAfter([received('t'), event('task-halfway', { uuid: 't' })]).tasks.get('t')?.state).toBe('HALFWAY');
  });

  test('children are linked to their parent regardless of event order', () => {
    const state = stateAfter([
      received('early', { parent_id: 'p' }),
      received('p'),
      received('late', { parent_id: 'p' }),
    ]);
    expect([...(state.tasks.get('p')?.children ?? [])].toSorted()).toEqual(['early', 'late']);
  });

  test('tasks are listed newest first, and can be filtered by type or worker', () => {
    const state = stateAfter([received('1'), received('2', { name: 'other', hostname: 'x@h' }), received('3')]);
    const ids = (tasks: readonly { uuid: string }[]): string[] => tasks.map(({ uuid }) => uuid);
    expect(ids(state.tasksByTime())).toEqual(['3', '2', '1']);
    expect(ids(state.tasksByTime(1))).toEqual(['3']);
    expect(ids(state.tasksByType('tasks.add'))).toEqual(['3', '1']);
    expect(ids(state.tasksByWorker('x@h'))).toEqual(['2']);
    expect(state.taskTypes()).toEqual(['other', 'tasks.add']);
    expect([state.taskCount, state.eventCount]).toEqual([3, 3]);
  });

  test('the oldest tasks and workers are evicted above maxTasks and maxWorkers', () => {
    const state = stateAfter(
      Array.from({ length: 30 }, (_, n) => received(String(n), { hostname: `w${n}`, parent_id: `p${n}` })),
      { maxTasks: 10, maxWorkers: 5 },
    );
    expect([state.tasks.size, state.workers.size]).toEqual([10, 5]);
    expect(state.tasks.has('29')).toBe(true);
    state.event(event('task-failed', { uuid: '29' }));
    state.clearTasks();
    expect([state.tasks.size, state.tasks.has('29')]).toEqual([9, false]);
  });

  test('events without a valid task or worker only increase the event count', () => {
    const state = stateAfter([event('task-received'), event('task-received', { uuid: 5 }), event('backup-done')]);
    expect([state.eventCount, state.tasks.size, state.workers.size]).toEqual([3, 0, 0]);
  });
});

test('a task id sent as a UUID object is indexed by its string', () => {
  const [id, parentId] = ['00000000-0000-0000-0000-000000000001', '00000000-0000-0000-0000-000000000002'];
  const sent = received(id, { uuid: new Uuid(id), parent_id: new Uuid(parentId) });
  expect(stateAfter([sent]).tasks.get(id)).toMatchObject({ uuid: id, parentId });
});

test('event rates cover the last ten seconds', () => {
  const rates = new EventRates();
  for (let second = 0; second < 20; second += 1) {
    for (let n = 0; n < 5; n += 1) rates.record('task-received', second);
    rates.record('task-failed', second);
  }
  expect(rates.perSecond('task-received', 19)).toBe(5);
  expect(rates.perSecond(undefined, 19)).toBe(6);
  expect(rates.perSecond(undefined, 40)).toBe(0);
});
