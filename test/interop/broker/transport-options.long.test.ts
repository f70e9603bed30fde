/** Options of kombu's Redis transport that change key names. Python and celeriac must interpret them identically. */
import { describe, expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac } from '../../../src/index.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { python, startPythonWorker, startWorker } from '../../support/processes.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const server = useRedis();

const freshFile = (): string => join(tempFolder(), 'lines');

async function linesOf(file: string, count: number): Promise<string[]> {
  let lines: string[] = [];
  await until(`${count} lines`, () => {
    try {
      lines = readFileSync(file, 'utf8').trim().split('\n');
    } catch {
      return false;
    }
    return lines.length >= count;
  });
  return lines;
}

test('global_keyprefix prefixes every key, and tasks, results, broadcasts and control work across languages', async () => {
  const url = server.freshDb();
  const redis = testPort(url);
  const settings = {
    broker_transport_options: { global_keyprefix: 'pre-' },
    result_backend_transport_options: { global_keyprefix: 'pre-' },
    task_queues: { celery: {}, theirs: {}, all: { exchange: 'all', exchange_type: 'fanout' } },
  };
  const client = autoClose(new Celeriac('client', { broker_url: url, result_backend: url, ...settings }));
  const workers = await Promise.all([
    startWorker({ broker: url }, { settings, args: ['-Q', 'celery,all'] }),
    startPythonWorker({ broker: url }, { settings, args: ['-P', 'solo', '-Q', 'theirs,all'] }),
  ]);
  const file = freshFile();
  const ask = (queue: string): Promise<string> =>
    client.sendTask<string>('tasks.who', { queue }).then((result) => result.get({ timeout: 60 }));
  expect(await ask('theirs')).toMatch(/^python@/);
  expect(await ask('celery')).toMatch(/^node@/);
  const program = `
hosts = [who.apply_async(queue=queue).get(timeout=60).split('@')[0] for queue in ('theirs', 'celery')]
app.send_task('tasks.mark', args=[${JSON.stringify(file)}, 'x'], queue='all')
hosts += sorted(name.split('@')[0] for reply in app.control.ping(timeout=60, limit=2) for name in reply)
print(json.dumps(hosts))`;
  expect(await python({ broker: url }, program, settings)).toEqual(['python', 'node', 'node', 'python']);
  await linesOf(file, 2);
  const keys = (await redis.command('KEYS', '*')) as string[];
  expect(keys).toContain('pre-_kombu.binding.all');
  expect(keys.filter((key) => !key.startsWith('pre-'))).toEqual([]);
  for (const worker of workers) expect(await worker.stop()).toBe(0);
});

describe('priority_steps and sep', () => {
  const settings = { broker_transport_options: { priority_steps: [0, 5], sep: ':' } };
  const priorities = [9, 0, 5, 4];

  test("a celeriac worker runs a Python client's tasks in the order of the priority steps", async () => {
    const url = server.freshDb();
    const redis = testPort(url);
    const file = freshFile();
    const program = `
for priority in ${JSON.stringify(priorities)}:
    mark.apply_async((${JSON.stringify(file)}, str(priority)), priority=priority)`;
    await python({ broker: url }, program, settings);
    expect(await redis.command('LLEN', 'celery')).toBe(2);
    expect(await redis.command('LLEN', 'celery:5')).toBe(2);
    const worker = await startWorker({ broker: url }, { settings, args: ['-P', 'solo'] });
    expect(await linesOf(file, 4)).toEqual(['0', '4', '9', '5']);
    expect(await worker.stop()).toBe(0);
  });

  test("a Python worker runs a celeriac client's tasks in the order of the priority steps", async () => {
    const url = server.freshDb();
    const client = autoClose(new Celeriac('client', { broker_url: url, result_backend: url, ...settings }));
    const file = freshFile();
    for (const priority of priorities) {
      await client.sendTask('tasks.mark', { args: [file, String(priority)], priority });
    }
    const worker = await startPythonWorker({ broker: url }, { settings });
    expect(await linesOf(file, 4)).toEqual(['0', '4', '9', '5']);
    expect(await worker.stop()).toBe(0);
  });
});

test.each([
  // Declared as b, a.
  ['round_robin', ['b1', 'a1', 'b2', 'a2', 'b3', 'a3']],
  ['priority', ['b1', 'b2', 'b3', 'a1', 'a2', 'a3']],
  ['sorted', ['a1', 'a2', 'a3', 'b1', 'b2', 'b3']],
])('queue_order_strategy %s: a celeriac worker runs %j', async (strategy, order) => {
  const url = server.freshDb();
  const settings = { broker_transport_options: { queue_order_strategy: strategy } };
  const client = autoClose(new Celeriac('client', { broker_url: url, result_backend: url }));
  const file = freshFile();
  for (const queue of ['a', 'b']) {
    for (const number of [1, 2, 3]) {
      await client.sendTask('tasks.mark', { args: [file, `${queue}${number}`], queue });
    }
  }
  const worker = await startWorker(
    { broker: url },
    { settings, args: ['-P', 'solo', '-Q', 'b,a', '--prefetch-multiplier', '1'] },
  );
  const ran = await linesOf(file, 6);
  // With round_robin, either queue may come first.
  expect(strategy === 'round_robin' && ran[0] === 'a1' ? ran.map(swapped) : ran).toEqual(order);
  expect(await worker.stop()).toBe(0);
});

const swapped = (line: string): string => (line.startsWith('a') ? 'b' : 'a') + line.slice(1);

test('an unroutable message goes to deadletter_queue if that is set, and is otherwise dropped with a warning', async () => {
  const url = server.freshDb();
  const redis = testPort(url);
  const log: string[] = [];
  const send = async (options: Record<string, unknown>, route: { exchange: string; routingKey: string }) => {
    const client = autoClose(
      new Celeriac('client', {
        broker_url: url,
        result_backend: url,
        task_queues: { celery: {}, m: { exchange: 'media', exchange_type: 'topic', routing_key: 'video.#' } },
        broker_transport_options: options,
      }),
    );
    client.configure({ logger: keepingLogger(log) });
    await client.sendTask('tasks.add', { taskId: 'lost', ...route });
    await client.close();
  };
  const nowhere = { exchange: 'media', routingKey: 'audio' };
  await send({}, nowhere);
  expect(log).toEqual([
    'WARNING Task tasks.add[lost] is dropped: no queue is bound to exchange "media" for the routing key "audio"',
  ]);
  await send({ deadletter_queue: 'dead' }, nowhere);
  await send({ deadletter_queue: 'dead' }, { exchange: 'unknown', routingKey: 'k' });
  expect(log).toHaveLength(1);
  expect(await redis.command('LLEN', 'dead')).toBe(2);
});
