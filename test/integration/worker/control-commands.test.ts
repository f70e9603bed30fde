/** The replies to remote control commands for settings and arguments that the recordings of Celery do not have. */
import { beforeAll, expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { withoutStalls } from '../../support/stalls.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();
const lines: string[] = [];
let app: Celeriac;

function routeByTenant(): null {
  return null;
}

beforeAll(async () => {
  const bindings = [
    { exchange: 'media', routingKey: 'video' },
    { exchange: 'news', exchangeType: 'topic', routingKey: 'eu.#' },
  ] as const;
  app = autoClose(
    new Celeriac('shop', {
      brokerUrl: server.freshDb(),
      taskQueues: [{ name: 'celery', bindings }],
      taskRoutes: [routeByTenant],
      workerPoolRestarts: true,
      beatSchedule: {
        sync: {
          task: 'sync',
          schedule: 60,
          args: [10n, new Date(Number.NaN)],
          kwargs: { values: [10n, new Date(Number.NaN)] },
        },
      },
    }),
  );
  app.configure({ logger: keepingLogger(lines), env: {} });
  await testWorker(app).start();
});

async function ask(command: string, args: Record<string, unknown> = {}): Promise<unknown> {
  const [reply] = await app.control.broadcast(command, args, { reply: true, limit: 1, timeout: 60 });
  return reply?.['test@h'];
}

test('conf shows a function by its name', async () => {
  expect(await ask('conf')).toMatchObject({ task_routes: ['<function routeByTenant>'] });
});

test('conf and report show a big integer and an invalid date', async () => {
  expect(await ask('conf')).toMatchObject({ beat_schedule: { sync: { args: ['10', null] } } });
  expect(await ask('report')).toEqual({
    ok: expect.stringContaining('"args":"********","kwargs":{"values":["10",null]}'),
  });
});

test('active_queues lists each binding of a queue with its exchange', async () => {
  const rest = { arguments: null, unbind_arguments: null };
  expect(await ask('active_queues')).toMatchObject([
    {
      name: 'celery',
      bindings: [
        { exchange: { name: 'media', type: 'direct' }, routing_key: 'video', ...rest },
        { exchange: { name: 'news', type: 'topic' }, routing_key: 'eu.#', ...rest },
      ],
    },
  ]);
});

test('memdump returns evenly spaced samples, and then forgets all of them', async () => {
  const samples: string[] = [];
  for (let i = 0; i < 5; i += 1) samples.push(String(await ask('memsample')));
  expect(String(await ask('memdump', { samples: 2 })).split('\n')).toEqual([
    '- rss (sample):',
    `-    > ${samples[0]},`,
    `-    > ${samples[2]},`,
    expect.stringMatching(/^- rss \(end\): [\d.]+[MG]B\.$/u),
    '',
  ]);
  expect(await ask('memdump')).toMatch(/^- rss \(end\)/u);
});

test("pool_shrink replies with Python's TypeError if its argument is not a number", async () => {
  expect(await ask('pool_shrink', { n: '1' })).toEqual({
    error: `TypeError("unsupported operand type(s) for -: 'str' and 'int'")`,
  });
});

test('pool_restart replies with an error if the tasks run in the process of the worker', async () => {
  expect(await ask('pool_restart')).toEqual({ error: expect.stringContaining('pool async cannot be restarted') });
  expect(lines).toContain('ERROR The pool could not be restarted');
});

test.each<[time: unknown, text: string]>([
  ['soon', "<class 'str'> with value: soon"],
  [null, "<class 'NoneType'> with value: None"],
  [[[1]], "<class 'list'> with value: [1]"],
  [{}, "<class 'dict'> with value: {}"],
])("hello replies with Python's ValueError for the revocation time %j", async (time, text) => {
  expect(await ask('hello', { from_node: 'other@h', revoked: { id: time } })).toEqual({
    error: `ValueError("Expecting float timestamp, got type ${text}")`,
  });
});

test('the winner of an election logs an action that is not a signature as a failed call', async () => {
  const from = lines.length;
  const errors = (): string[] => withoutStalls(lines.slice(from)).filter((line) => /^(?:WARNING|ERROR)/u.test(line));
  await app.control.election('first', 'task', 5);
  await until('the failure is logged', () => errors().length > 0);
  expect(errors()).toEqual(['ERROR Could not call task']);
});
