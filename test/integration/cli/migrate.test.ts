/** How `celeriac migrate` selects and renames queues, and how it stops. */
import { beforeEach, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, testPort } from '../../support/channel.ts';
import { onCleanup, useRedis } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';
import { runCommand } from './run-command.ts';

const server = useRedis();
let from: string;
let to: string;
let source: RedisPort;
let destination: RedisPort;

beforeEach(() => {
  [from, to] = [server.freshDb(), server.freshDb()];
  [source, destination] = [testPort(from), testPort(to)];
});

const migrate = (...args: string[]) => runCommand(from, '-q', 'migrate', '-a', '-t', '0.1', ...args, from, to);
const message = (label: string, task = 'mails.send'): string => envelope({ headers: { task, id: label } });
/** Protocol 1 has the task's name in the body. */
const oldMessage = (label: string, body: string): string =>
  envelope({ headers: { id: label }, body: Buffer.from(body).toString('base64') });
const labels = async (redis: RedisPort, queue: string): Promise<string[]> =>
  ((await redis.command('LRANGE', queue, 0, -1)) as string[])
    .map((raw) => (JSON.parse(raw) as { headers: { id: string } }).headers.id)
    .toReversed();

test('-T moves the named tasks of both protocols, and -Q renames a queue', async () => {
  await source.command('LPUSH', 'celery', message('kept name'));
  await source.command(
    'LPUSH',
    'mails',
    message('new'),
    message('other', 'mails.bounce'),
    oldMessage('old', '{"task": "mails.send", "id": "old"}'),
    oldMessage('old other', '{"task": "mails.bounce", "id": "old other"}'),
    oldMessage('damaged', '{"task": "mails.send"'),
  );
  expect(await migrate('-Q', 'celery,mails:letters', '-T', 'mails.send')).toMatchObject({
    code: 0,
    stdout: '3 messages moved.\n',
  });
  expect(await labels(destination, 'celery')).toEqual(['kept name']);
  expect(await labels(destination, 'letters')).toEqual(['new', 'old']);
  expect(await labels(source, 'mails')).toEqual(['other', 'old other', 'damaged']);
});

test.each(['mails:', ':mails'])('-Q %s is refused, and no message moves', async (queues) => {
  await source.command('LPUSH', 'mails', message('stays'));
  expect(await migrate('-Q', queues)).toMatchObject({ code: 2, stderr: `error: -Q: "${queues}" lacks a queue name` });
  expect([await labels(source, 'mails'), await destination.command('DBSIZE')]).toEqual([['stays'], 0]);
});

test('queue names that are separated by spaces cause a warning', async () => {
  expect(await migrate('-Q', 'celery mails')).toMatchObject({
    stdout: '0 messages moved.\n',
    stderr: expect.stringContaining('-Q: "celery mails" is one queue; to name several, put commas between them'),
  });
});

test('--forever moves messages until SIGTERM, and then prints their number', async () => {
  const main = join(import.meta.dirname, '..', '..', '..', 'dist', 'cli', 'main.js');
  const running = promisify(execFile)(process.execPath, [main, '-b', from, '-q', 'migrate', '-a', '-F', from, to]);
  onCleanup(() => void running.child.kill('SIGKILL'));
  for (const label of ['first', 'second']) {
    await source.command('LPUSH', 'celery', message(label));
    await until('the message to arrive', async () => (await labels(destination, 'celery')).includes(label));
  }
  running.child.kill('SIGTERM');
  expect((await running).stdout).toBe('2 messages moved.\n');
  expect(await labels(source, 'celery')).toEqual([]);
});
