/** Ordered tasks during a rolling upgrade and during a rollback. Order is not guaranteed in between. */
import { expect, test } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac, type AsyncResult } from '../../src/index.ts';
import { testPort } from '../support/channel.ts';
import { autoClose, tempFolder, useRedis } from '../support/fixture.ts';
import { startWorker } from '../support/processes.ts';
import { describeWithRelease, releasedApp } from '../support/released.ts';
import { startsByDocument, upTo } from '../support/starts.ts';
import { until } from '../support/until.ts';

const APP = join(import.meta.dirname, '..', 'fixtures', 'apps', 'ordered.mjs');

describeWithRelease('ordered tasks beside a worker of 2.0.0', () => {
  const server = useRedis();

  test.each([
    ['2.0.0', 'current'],
    ['current', '2.0.0'],
  ])('running, waiting and retrying tasks of a killed "%s" worker finish on a "%s" worker', async (first, next) => {
    const url = server.freshDb();
    const [client, redis] = [autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url })), testPort(url)];
    const folder = tempFolder();
    const [starts, gate] = [join(folder, 'starts'), join(folder, 'gate')];
    const released = await releasedApp(APP);
    const start = (version: string) =>
      startWorker(
        { broker: url },
        {
          ...(version === 'current' ? { app: APP } : released),
          args: ['-n', `${version}@h`, '-c', '4', '--without-mingle'],
        },
      );
    const isWaiting = (count: number) => async () =>
      (await redis.command('ZCARD', 'celeriac:waiting:celery')) === count;
    const sent: AsyncResult[] = [];
    const send = async (doc: string, numbers: number[], plan = {}): Promise<void> => {
      for (const version of numbers) sent.push(await client.sendTask('change', { args: [starts, doc, version, plan] }));
    };
    const leaving = await start(first);
    await send('running', [0], { gate });
    await send('retried', [0], { retryIn: 3600 });
    await until('the retry to be parked', async () => (await redis.command('ZCARD', 'celeriac:parked:celery')) === 1);
    await until('both to have started', () => Object.keys(startsByDocument(starts)).length === 2);
    for (const doc of ['running', 'retried']) await send(doc, [1, 2, 3]);
    await until('the first ones to wait', isWaiting(6));

    await start(next);
    for (const doc of ['running', 'retried']) await send(doc, [4, 5, 6]);
    await send('free', upTo(20));
    await until('the free key to be done', () => startsByDocument(starts)['free']?.length === 20);
    await until('the others to wait', isWaiting(12));

    await leaving.kill();
    writeFileSync(gate, '');
    const [retry] = (await redis.command('ZRANGE', 'celeriac:parked:celery', 0, 0)) as [string];
    // The parked set owns the message only while both scores are equal.
    const now = Date.now() / 1000;
    await redis.transaction(['celeriac:parked:celery', 'unacked_index'].map((key) => ['ZADD', key, now, retry]));
    await Promise.all(sent.map((result) => result.get({ timeout: 60 })));

    // A key's first task kept its permit throughout. Only those sent while both versions ran may have swapped.
    const { running = [], retried = [] } = startsByDocument(starts);
    for (const order of [running, retried]) expect([order[0], order.toSorted((a, b) => a - b)]).toEqual([0, upTo(7)]);
    const left = ['unacked', 'celeriac:kept', 'celeriac:quarantine', 'celeriac:lines:celery'];
    await until('nothing to be left', async () => (await redis.command('EXISTS', ...left)) === 0);
  });
});
