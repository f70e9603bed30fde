/** A revoke still applies to messages that were already queued, even after it has expired for new messages. */
import { randomUUID } from 'node:crypto';
import { beforeEach, expect, test } from '@jest/globals';
import { Celeriac, type AsyncResult } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import type { Worker } from '../../../src/app/worker.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();
let redis: RedisPort;
let settings: Record<string, unknown>;
let client: Celeriac;
let workers: Worker[];
let ran: string[];

beforeEach(() => {
  const url = server.freshDb();
  redis = testPort(url);
  settings = { brokerUrl: url, resultBackend: url, workerRevokeExpires: 1, workerRevokesMax: 40 };
  client = autoClose(new Celeriac('client', settings));
  [workers, ran] = [[], []];
});

async function start(lines: string[] = []): Promise<Worker> {
  const app = new Celeriac('test', settings);
  app.configure({ logger: keepingLogger(lines) });
  app.task('note', (name: string) => void ran.push(name));
  const worker = testWorker(app, { nodename: `w${workers.length}@h` });
  workers.push(worker);
  await worker.start();
  return worker;
}

/** Sends as Python does, with a delivery tag that does not tell when the message was sent. */
async function send(name: string, taskId: string, queue = 'celery', stamps = {}): Promise<AsyncResult> {
  const signature = client.signature('note', { args: [name], taskId, queue: 'outbox' });
  signature.stamp(stamps);
  const result = await signature.applyAsync();
  const message = JSON.parse(String(await redis.command('RPOP', 'outbox'))) as { properties: object };
  const info = { exchange: '', routing_key: queue };
  Object.assign(message.properties, { delivery_tag: randomUUID(), delivery_info: info });
  await redis.command('LPUSH', queue, JSON.stringify(message));
  return result;
}

async function expired(): Promise<void> {
  await until('the revokes to expire', async () => {
    const keys = ['celeriac:revoked', 'celeriac:revoked-stamps'];
    const inForce = await Promise.all(keys.map((key) => redis.command('ZCOUNT', key, Date.now() / 1000, '+inf')));
    return inForce.every((count) => count === 0) && workers.every(({ state }) => [...state.revoked].length === 0);
  });
}

const checked = (): Promise<unknown> =>
  until('the queue to be searched', async () => {
    const [, last] = (await redis.command('ZRANGE', 'celeriac:revoke-log', -1, -1, 'WITHSCORES')) as string[];
    return (await redis.command('ZSCORE', 'celeriac:revoke-checks', 'celery')) === last;
  });
const revoke = (ids: string | string[]): Promise<unknown> =>
  client.control.revoke(ids, { reply: true, limit: 1, timeout: 60 });

/** Returns what has run, once the messages that are in the queue now have been handled. */
async function drained(queue = 'celery'): Promise<string[]> {
  await (await send('last', randomUUID(), queue)).get({ timeout: 60 });
  return ran.filter((name) => name !== 'last');
}

test.each(['the same worker', 'a worker that starts later'])(
  'a task that is revoked in a paused queue never runs on %s, and a later one with its id does',
  async (who) => {
    const first = await start();
    await client.control.pauseQueue('celery', { timeout: 60 });
    await send('revoked', 'reused');
    await revoke(['reused', 'never sent']);
    await checked();
    await expired();
    if (who !== 'the same worker') await Promise.all([first.stop(), start()]);
    await send('later', 'reused');
    await send('late first call', 'never sent');
    await client.control.resumeQueue('celery', { timeout: 60 });
    expect(await drained()).toEqual(['later', 'late first call']);
  },
);

test('revokes by id and by stamp keep queued tasks from running, even if the revokes expire before any worker starts', async () => {
  await send('by id', 'a');
  await send('by stamp', 'b', 'celery', { batch: 'seven' });
  await send('other stamp', 'c', 'celery', { batch: 'eight' });
  await client.control.revoke(['a', 'd']);
  await client.control.revokeByStampedHeaders({ batch: 'seven' });
  const revokedAt = Date.now();
  await until('the revokes to expire', () => Date.now() > revokedAt + 1100);
  await client.sendTask('note', { args: ['sent after the expiry'], taskId: 'd' });
  await start();
  expect(await drained()).toEqual(['other stamp', 'sent after the expiry']);
});

test('a task that was revoked while queued does not run, even if the revoke expires before a worker consumes its queue', async () => {
  await start();
  await send('revoked', 'a', 'extra');
  await revoke('a');
  await checked();
  await expired();
  await client.control.addConsumer('extra', { reply: true, limit: 1, timeout: 60 });
  expect(await drained('extra')).toEqual([]);
});

test('only the latest worker_revokes_max revokes and revoked messages are remembered', async () => {
  await start();
  await client.control.pauseQueue('celery', { timeout: 60 });
  const ids = Array.from({ length: 42 }, (_, i) => `id-${i}`);
  for (const id of ids) await send(id, id);
  for (const batch of [ids.slice(0, 2), ids.slice(2)]) {
    await revoke(batch);
    await checked();
  }
  await expired();
  await Promise.all([workers[0]?.stop(), start()]);
  await client.control.resumeQueue('celery', { timeout: 60 });
  expect(await drained()).toEqual(['id-0', 'id-1']);
  expect(await redis.command('ZCARD', 'celeriac:revoke-log')).toBe(40);
});

test('a search that keeps failing is logged once, and its recovery only when it has succeeded', async () => {
  const lines: string[] = [];
  const about = (level: string, text: string): string[] =>
    lines.filter((line) => line.startsWith(level) && line.includes(text));
  await redis.command('ACL', 'SETUSER', 'searcher', 'on', '>secret', '~*', '&*', '+@all');
  settings = { ...settings, brokerUrl: String(settings['brokerUrl']).replace('//', '//searcher:secret@') };
  await start(lines);
  await client.control.pauseQueue('celery', { timeout: 60 });
  await client.sendTask('note', { args: ['revoked'], taskId: 'a' });
  await redis.command('ACL', 'SETUSER', 'searcher', '-set');
  await revoke('a');
  await until('a second failure', () => about('', 'Cannot search the queues').length >= 2);
  expect(about('ERROR', 'Cannot search the queues')).toHaveLength(1);
  expect(about('INFO', 'revoked tasks works again')).toEqual([]);

  await redis.command('ACL', 'SETUSER', 'searcher', '+set');
  await checked();
  await until('the recovery', () => about('INFO', 'Searching the queues for revoked tasks works again').length === 1);
});
