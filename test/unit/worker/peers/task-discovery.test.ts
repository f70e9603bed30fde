import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import type { PeerRegistry } from '../../../../src/broker/control/neighbour-memory.ts';
import { TaskDiscovery } from '../../../../src/worker/peers/task-discovery.ts';

beforeEach(() => void jest.useFakeTimers());
afterEach(() => void jest.useRealTimers());

test('task discovery sends one request for workers that join together, after the last has had time to start', async () => {
  const asked: string[] = [];
  const memory = {
    shouldDiscover: async () => true,
    remember: async () => undefined,
    rememberPythonQueues: async () => undefined,
    forget: async () => undefined,
    workers: async () => ['me'],
    celeriacWorkers: async () => ['me'],
  } as unknown as PeerRegistry;
  const census = new TaskDiscovery({
    nodename: 'me',
    channel: { queues: ['celery'] },
    memory,
    memorySeconds: 600,
    ask: async (method) => {
      asked.push(method);
      return { replies: new Map(), isComplete: true };
    },
    onNamesake: () => undefined,
    signal: new AbortController().signal,
  });
  const meetings = [];
  for (let i = 0; i < 100; i += 1) {
    meetings.push(census.joined());
    await jest.advanceTimersByTimeAsync(50);
  }
  expect([asked, census.isAlone]).toEqual([[], false]);
  await jest.advanceTimersByTimeAsync(6000);
  await Promise.all(meetings);
  expect(asked).toEqual(['registered', 'active_queues']);
  expect(census.isAlone).toBe(true);
  void census.joined();
  await jest.advanceTimersByTimeAsync(3000);
  expect(asked).toHaveLength(4);
});

test("task discovery does not record a worker's internal backlog list as a consumed queue", async () => {
  const remembered: string[] = [];
  const census = new TaskDiscovery({
    nodename: 'me',
    channel: { queues: ['reports'] },
    memory: {
      remember: async (queue: string) => void remembered.push(queue),
      rememberPythonQueues: async (queues: string[]) => void remembered.push(...queues),
      rememberPythonTasks: async (_queue: string, tasks: string[]) => void remembered.push(...tasks),
      forget: async () => undefined,
      celeriacWorkers: async () => ['me', 'peer'],
    } as unknown as PeerRegistry,
    memorySeconds: 600,
    ask: async () => ({
      replies: new Map([['peer', [{ name: 'reports' }, { name: 'celeriac:backlog:reports' }]]]),
      isComplete: true,
    }),
    onNamesake: () => undefined,
    signal: new AbortController().signal,
  });
  await census.discover();
  expect(remembered).toEqual(['reports']);
});
