/**
 * The command is another installed copy of the package than the one that the app imports, as with a global install or a
 * project that is mounted into the image. Each feature must work as it does with one copy.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { cpSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac, Decimal, pythonDate } from '../../../src/index.ts';
import { message } from '../../support/bad-messages.ts';
import { autoClose, onCleanup, tempFolder, useRedis } from '../../support/fixture.ts';
import { startWorker, type RunningWorker } from '../../support/processes.ts';
import { Proxy } from '../../support/proxy.ts';
import { until } from '../../support/until.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const server = useRedis();
let checkout: string;

beforeAll(() => {
  checkout = tempFolder();
  cpSync(join(root, 'dist'), join(checkout, 'dist'), {
    recursive: true,
    filter: (path) => !/\.(?:ts|map)$/u.test(path),
  });
  cpSync(join(root, 'package.json'), join(checkout, 'package.json'));
  symlinkSync(join(root, 'node_modules'), join(checkout, 'node_modules'), 'dir');
});

test.each([
  ['worker', "'99.0.0'", '99.0.0'],
  ['queues', "'99.0.0'", '99.0.0'],
  ['queues', 'true', '1.x or older'],
])('the command %s refuses an app that is marked %s', (command, mark, version) => {
  const cwd = tempFolder();
  writeFileSync(join(cwd, 'tasks.mjs'), `export const app = { [Symbol.for('celeriac.app')]: ${mark} };`);
  const { status, stderr } = spawnSync(process.execPath, [join(root, 'dist/cli/main.js'), command], {
    cwd,
    env: {},
    encoding: 'utf8',
  });
  expect([status, stderr]).toEqual([2, expect.stringContaining(`tasks.mjs uses celeriac ${version}, but`)]);
  expect(stderr).toContain('npx celeriac');
});

/** Arguments that JavaScript would write differently: a whole float, numeric keys, and a whole float in a registered type. */
const VERBATIM = '2.0, {"2": 1, "1": 2}, {"__type__": "money", "__value__": 5.0}';
const signature = (task: string, queue: string): string =>
  `{"task": "${task}", "args": [${VERBATIM}], "kwargs": {}, "options": {"queue": "${queue}"}}`;

describe.each(['async', 'prefork'])('with two copies in pool %s', (pool) => {
  let app: Celeriac;
  let proxy: Proxy;
  let worker: RunningWorker;

  beforeAll(async () => {
    const broker = server.freshDb();
    app = autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: broker }));
    const unused = pool === 'async' ? ['--max-tasks-per-child', '9'] : ['-c', '1', '--autoscale', '1,1'];
    const module = join(root, 'test', 'fixtures', 'apps', 'two-copies.mjs');
    const args = ['-P', pool, '--without-mingle', ...unused];
    proxy = await Proxy.start(broker);
    worker = autoClose(await startWorker({ broker: proxy.url }, { checkout, app: module, args }));
  });

  const run = async (name: string, ...args: unknown[]): Promise<unknown> =>
    (await app.sendTask(name, { args })).get({ timeout: 30 });
  const logged = (text: string): Promise<void> => until(`"${text}" in the log`, () => worker.output().includes(text));
  const keys = async (pattern: string): Promise<string[]> => (await app.broker.command('KEYS', pattern)) as string[];

  /** Sends a body as Python writes it. */
  async function sendFromPython(task: string, bodyText: string, id: unknown = randomUUID()): Promise<void> {
    await app.broker.command('LPUSH', 'celery', message(randomUUID(), { bodyText, headers: { task, id } }));
  }

  /** Takes the next message from a queue that no worker consumes. */
  async function take(queue: string): Promise<{ body: string; headers: Record<string, unknown> }> {
    await until(`a message in ${queue}`, async () => (await app.broker.command('LLEN', queue)) === 1);
    const { body, headers } = JSON.parse(String(await app.broker.command('LPOP', queue))) as {
      body: string;
      headers: Record<string, unknown>;
    };
    return { body: atob(body), headers };
  }

  test.each<[string, string, unknown[], unknown]>([
    ['task.call throws the class of app.errorClass', 'catch', [], true],
    ['autoretryFor matches the name of app.errorClass', 'autoretry', [], 1],
    ['instanceof recognizes the context and its checkpoint', 'classes', [], [true, true]],
    ['instanceof recognizes a typed argument', 'decimal', [new Decimal('1.10')], '1.10'],
    ['a date arrives as a string', 'type_of', [pythonDate('2026-01-02')], 'string'],
    ['run() gives a date as a string', 'run_with_date', [], 'string'],
    ['a result that becomes {} is passed on', 'pass_response', [], 'object'],
    ['instanceof recognizes the soft time limit', 'soft_limit', [], true],
    ['a finished step is skipped in a retry', 'steps', [], 1],
    ['a list collects its results', 'list', [], [2, 4]],
    ['a task is replaced by a chord', 'replace_by_chord', [], 10],
    ['a batch answers its call', 'double', [4], 8],
    ['a middleware passes data to the current task', 'middleware', [], 'ann'],
    ['a resource is opened', 'resource', [], 'handle'],
  ])('%s', async (_what, task, args, expected) => {
    expect(await run(task, ...args)).toEqual(expected);
  });

  test('a second call gets the cached result', async () => {
    expect([await run('cached', 7), await run('cached', 7)]).toEqual([1, 1]);
  });

  test('a failure is stored under the name of app.errorClass', async () => {
    await expect(run('fail')).rejects.toMatchObject({ excModule: 'shop.errors', excType: 'OutOfStock' });
  });

  test('a name of celeriac_secret_names is masked in an error', async () => {
    await expect(run('leak')).rejects.toThrow('refused iban=********');
  });

  test('a checkpoint expires after celeriac_checkpoint_expires', async () => {
    const sent = await app.sendTask('save');
    await expect(sent.get({ timeout: 30 })).rejects.toThrow('none left');
    const [key = ''] = await keys(`*checkpoint*${sent.id}*`);
    await until('the expiry of the setting', async () => {
      const seconds = Number(await app.broker.command('TTL', key));
      return seconds > 0 && seconds <= 777;
    });
  });

  test('the worker warns of a setting that has no effect', () => {
    expect(worker.output()).toContain('has no effect');
  });

  test('a throttle in a direct call uses the limit that all workers share', async () => {
    await run('inner_throttle');
    expect(await app.broker.command('EXISTS', 'celeriac:turns:inner')).toBe(1);
  });

  test('a retry in a direct call fails its caller', async () => {
    await expect(run('inner_retry')).rejects.toThrow('"retrying" has asked for a retry inside "inner_retry"');
  });

  test.each([
    ['a chain', 'add', `[[1, 2], {}, {"chain": [${signature('py', 'chain')}]}]`, 'chain'],
    ['a replaced task', 'replace', `[[1, 2], {}, {"chain": [${signature('py', 'replaced')}]}]`, 'replaced'],
    [
      'a built-in task',
      'celery.group',
      `[[[${signature('py', 'built-in')}], null, "g", [], false], {}, {}]`,
      'built-in',
    ],
  ])('%s passes on arguments as Python wrote them', async (_what, task, body, queue) => {
    await sendFromPython(task, body);
    expect((await take(queue)).body).toContain(VERBATIM);
  });

  test('a receiver of beforeTaskPublish sees plain values in the arguments that are passed on', async () => {
    const chain = [signature('py', 'observed'), signature('observed', 'observed')];
    await sendFromPython('add', `[[1, 2], {}, {"chain": [${chain.join(', ')}]}]`);
    const { body, headers } = await take('observed');
    expect(headers['classes']).toEqual(['Number', 'Number', 'Object', 'Money', 'Number', 'Object', 'Money']);
    expect(body.split(VERBATIM)).toHaveLength(3);
  });

  test('a replacement keeps an id that Python sent as a UUID', async () => {
    const id = { __type__: 'uuid', __value__: { hex: randomUUID().replaceAll('-', '') } };
    await sendFromPython('replace_elsewhere', '[[], {}, {}]', id);
    expect((await take('replacements')).headers['id']).toEqual(id);
  });

  test('a result is stored while Redis is full', async () => {
    onCleanup(() => app.broker.command('CONFIG', 'SET', 'maxmemory', 0));
    expect(await run('configure', 'maxmemory', 1)).toBe('done');
  });

  test('a send waits while Redis refuses it, and the worker logs that', async () => {
    onCleanup(() => proxy.fail(null));
    proxy.fail((command) => command.includes('refused'));
    const sent = await app.sendTask('send', { args: ['refused'] });
    await logged('The sends of tasks wait in this worker');
    proxy.fail(null);
    expect(await sent.get({ timeout: 30 })).toBe('done');
    expect(await app.broker.command('LLEN', 'refused')).toBe(1);
  });
});
