/** The text that the commands for queues, past tasks and Redis print for an operator. No worker runs. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { encodeChunk } from '../../../src/features/history/chunk.ts';
import { HistoryKeys } from '../../../src/features/history/keys.ts';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { runCommand } from './run-command.ts';

const server = useRedis();
let url: string;
let app: Celeriac;

beforeEach(() => {
  url = server.freshDb();
  app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url }));
});

const celeriac = (...args: string[]) => runCommand(url, ...args);
const lines = (...texts: string[]): string => `${texts.join('\n')}\n`;

describe('queues', () => {
  beforeEach(async () => {
    await app.sendTask('mails.send', { taskId: 'a', args: ['ann'], kwargs: { password: 'hunter2' } });
    await app.sendTask('mails.send', { taskId: 'b', args: ['bob'], expires: new Date(1000) });
    await app.sendTask('reports.build', { taskId: 'c' });
  });

  test('tasks prints a table with masked secrets, and the cursor of the next page', async () => {
    const { stdout, stderr } = await celeriac('queues', 'tasks', '--limit', '2');
    expect(stdout).toBe(
      lines(
        'ID  QUEUE   STATE            ETA  TASK',
        "a   celery  queued           -    mails.send ('ann',) {'password': '********'}",
        "b   celery  queued, expired  -    mails.send ('bob',) {}",
      ),
    );
    const [, cursor = ''] = /^There may be more\. Continue with --cursor (\S+)\n$/u.exec(stderr) ?? [];
    expect((await celeriac('queues', 'tasks', '--cursor', cursor)).stdout).toMatch(/TASK\nc .* reports\.build.*\n$/u);
    expect((await celeriac('queues', 'tasks', '--search', 'hunter2')).stdout).toBe('No waiting task matches.\n');
  });

  test('sample prints the share of each task', async () => {
    expect((await celeriac('queues', 'sample', 'celery')).stdout).toBe(
      lines(
        'Queued or limited: 3.',
        'TASK           COUNT  SHARE',
        'mails.send     2      66.7%',
        'reports.build  1      33.3%',
      ),
    );
    expect((await celeriac('queues', 'sample', 'empty')).stdout).toBe('Queued or limited: 0.\n');
    expect(JSON.parse((await celeriac('queues', 'sample', 'celery', '--json')).stdout)).toMatchObject({
      total: 3,
      is_sample: false,
    });
  });

  test('revoke says how many of the tasks it did not find', async () => {
    expect((await celeriac('queues', 'revoke', 'c', 'typo', '--queue', 'celery')).stdout).toBe(
      '2 tasks revoked. 1 of them was not found waiting, and may have started or ended already.\n',
    );
    const { tasks } = await app.control.listWaiting({});
    expect(tasks.filter(({ isRevoked }) => !isRevoked).map(({ id }) => id)).toEqual(['a', 'b']);
  });

  test('start moves a scheduled task to the front of its queue, and fails for any other task', async () => {
    const { id } = await app.sendTask('later', { debounce: { key: 'k', wait: 600 } });
    expect((await celeriac('queues', 'start', id)).stdout).toBe(`Task ${id} is now at the front of queue celery.\n`);
    expect(await app.broker.command('LINDEX', 'celery', -1)).toContain(id);
    expect(await celeriac('queues', 'start', 'a')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('Error: task a is not scheduled.'),
    });
  });

  test('start and purge tell a task that is due later from the others, also if no worker has taken it', async () => {
    const send = async () => (await app.sendTask('later', { queue: 'idle', countdown: 600 })).id;
    const [id] = [await send(), await send()];
    expect((await celeriac('queues', 'start', id)).stdout).toBe(`Task ${id} is now due in queue idle.\n`);
    expect(await celeriac('purge', '-f', '-Q', 'idle')).toEqual({
      code: 0,
      stdout: 'Purged 2 messages from 1 known task queue.\n',
      stderr: '1 message in idle is due later. A purge deletes such messages too, unless you pause the queue first.\n',
    });
  });

  test('purge warns about queue names that are separated by spaces', async () => {
    expect(await celeriac('purge', '-f', '-Q', 'celery mails')).toEqual({
      code: 0,
      stdout: 'No messages purged from 1 queue.\n',
      stderr: '-Q: "celery mails" is one queue; to name several, put commas between them\n',
    });
  });
});

describe('tasks', () => {
  const now = Date.now();
  const iso = (msAgo: number): string => new Date(now - msAgo).toISOString();

  beforeEach(async () => {
    const chunk = encodeChunk({
      changes: [
        ['a', 'SUCCESS', now - 2000, 'w@h', { name: 'add', result: '4' }],
        ['b', 'FAILURE', now - 1000, 'w@h', { name: 'charge', exception: "KeyError('card')" }],
      ],
      gaps: [{ fromMs: now - 4000, toMs: now - 3000, reason: 'disconnected' }],
    });
    const { events } = new HistoryKeys(new BrokerKeys());
    await app.broker.command('XADD', events, `${now}-0`, 'tasks', 2, 'chunk', chunk);
  });

  test('list prints a line for each task, and the gaps in the recording since the given time', async () => {
    const { stdout, stderr } = await celeriac('tasks', 'list');
    expect(stdout).toBe(
      lines(`b  ${iso(1000)}  FAILURE  charge  w@h  KeyError('card')`, `a  ${iso(2000)}  SUCCESS  add  w@h  4`),
    );
    expect(stderr).toContain(`No events from ${iso(4000)} to ${iso(3000)} (disconnected).\n`);
    expect((await celeriac('tasks', 'list', '--since', iso(2500))).stderr).not.toContain('No events');
  });

  test('rerun prints the reason for each task that it refuses, and fails', async () => {
    expect(await celeriac('tasks', 'rerun', 'a', 'typo')).toMatchObject({
      code: 1,
      stdout: '0 tasks sent again.\n',
      stderr: ['a', 'typo'].map((id) => `Error: task ${id} cannot run again: no failure of it is stored`).join('\n'),
    });
  });
});

test('graph result prints the tasks that a task sent, and unfinished ones only on request', async () => {
  const store = (id: string, status: string, ...children: string[]): Promise<unknown> => {
    const meta = { task_id: id, status, result: null, children: children.map((child) => [[child, null], null]) };
    return app.broker.command('SET', `celery-task-meta-${id}`, JSON.stringify(meta));
  };
  await store('root', 'SUCCESS', 'done', 'running');
  await store('done', 'SUCCESS');
  await store('running', 'STARTED');
  expect((await celeriac('graph', 'result', 'root', '--intermediate')).stdout).toBe(
    lines('root SUCCESS', '  done SUCCESS', '  running STARTED'),
  );
  await expect(celeriac('graph', 'result', 'root')).rejects.toMatchObject({ name: 'IncompleteStreamError' });
});

test('doctor groups its findings by cost, and fails if work can be lost', async () => {
  await app.broker.command('CONFIG', 'SET', 'maxmemory', '1gb');
  await app.broker.command('CONFIG', 'SET', 'maxmemory-policy', 'allkeys-lru');
  onCleanup(async () => {
    await app.broker.command('CONFIG', 'SET', 'maxmemory-policy', 'noeviction');
    await app.broker.command('CONFIG', 'SET', 'maxmemory', '0');
  });
  expect(await celeriac('doctor', '-t', '0.05')).toMatchObject({
    code: 1,
    stdout: expect.stringMatching(/^Would lose work:\n(?:- .*\n)*- .*allkeys-lru/u),
  });
});

test('control --list aligns the help of each command, below a signature that is too long', async () => {
  const { stdout } = await celeriac('control', '--list');
  expect(stdout).toMatch(/^Control Commands:\n/u);
  expect(stdout).toContain(
    lines(
      '  pool_restart                      Restart the pool.',
      '  pool_shrink [N=1]                 Shrink the pool by N.',
    ),
  );
  expect(stdout).toContain(
    lines('  time_limit <task_name> <soft_secs> [hard_secs]', `${' '.repeat(36)}Change the time limits of a task.`),
  );
});

test.each([
  ['pool_grow 1.5', "'1.5' is invalid for argument 'n'. It must be a whole number."],
  ['time_limit add 10s', "'10s' is invalid for argument 'soft'. It must be a number."],
  ['time_limit add 1 Infinity', "'Infinity' is invalid for argument 'hard'. It must be a number."],
])('control %s is a usage error', async (line, text) => {
  expect(await celeriac('control', ...line.split(' '))).toMatchObject({
    code: 2,
    stderr: expect.stringContaining(text),
  });
});
