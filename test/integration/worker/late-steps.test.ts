/** A revoke applies to the later steps of a canvas that was sent before it, even after it has expired. */
import { expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { chain, chord } from '../../../src/index.ts';
import { testPort } from '../../support/channel.ts';
import { useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { openShop } from '../../support/shop.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
const settings = { workerRevokeExpires: 2 };

test('late steps of revoked canvases are discarded, and a new canvas with the same id runs', async () => {
  const url = server.freshDb();
  const [redis, { app }] = [testPort(url), openShop(url, settings)];
  const worker = await startWorker(
    { broker: url },
    {
      app: join(import.meta.dirname, '../../fixtures/apps/late-steps.mjs'),
      settings,
      args: ['-P', 'threads', '-c', '2', '--child-concurrency', '8'],
    },
  );
  const step = (task: string, name: string, options = {}) =>
    app.signature(task, { args: task === 'pass' ? [] : [name], immutable: true, ...options });
  const mail = (name: string, label = name) => step('mail', label, { taskId: `mail-${name}` });
  const held = (name: string) => step('pass', name, { queue: 'held' });
  const canvases = {
    run: chain(step('runs', 'run'), step('pass', 'run'), mail('run')),
    retry: chain(step('retries', 'retry'), mail('retry')),
    replace: chain(step('replaces', 'replace'), mail('replace')),
    chord: chord([step('pass', 'chord'), step('retries', 'chord')], mail('chord')),
    ...Object.fromEntries(
      ['add', 'add-lazy', 'add-chain', 'add-group'].map((name) => [name, chord([step('adds', name)], mail(name))]),
    ),
    link: step('retries', 'link', { link: mail('link') }),
    eta: chain(step('pass', 'eta', { countdown: 5 }), step('retries', 'eta'), mail('eta')),
    python: chain(held('python'), step('retries', 'python'), mail('python')),
    unrevoked: chain(step('retries', 'unrevoked'), mail('unrevoked')),
  };
  for (const canvas of Object.values(canvases)) await canvas.applyAsync();
  // Python's delivery tags have no time.
  const message = JSON.parse(String(await redis.command('RPOP', 'held'))) as { headers: object; properties: object };
  Object.assign(message.headers, { eta: new Date(Date.now() + 5000).toISOString() });
  Object.assign(message.properties, {
    delivery_tag: randomUUID(),
    delivery_info: { exchange: '', routing_key: 'celery' },
  });
  await redis.command('LPUSH', 'celery', JSON.stringify(message));
  await until('the first steps run', async () => Number(await redis.command('SCARD', 'started')) >= 10);

  const revoked = Object.keys(canvases).filter((name) => name !== 'unrevoked');
  await app.control.revoke(
    revoked.map((name) => `mail-${name}`),
    { reply: true, limit: 1, timeout: 60 },
  );
  const revokedAt = Date.now();
  await until('the revokes have expired', () => Date.now() > revokedAt + 3000);
  for (const name of Object.keys(canvases)) await redis.command('SET', `open:${name}`, 1);
  const discards = (): number => worker.output().split(/Discarding revoked task: mail\[/u).length - 1;
  const mails = async (): Promise<string[]> => ((await redis.command('SMEMBERS', 'mails')) as string[]).sort();
  await until('all canvases have ended', async () => discards() + (await mails()).length === revoked.length + 1);
  expect(await mails()).toEqual(['unrevoked']);
  expect(await app.asyncResult('mail-run').state()).toBe('REVOKED');

  await chain(step('pass', 'again', { countdown: 1.5 }), mail('run', 'again')).applyAsync();
  await until('the new canvas has ended', async () => discards() + (await mails()).length === revoked.length + 2);
  expect(await mails()).toEqual(['again', 'unrevoked']);
});
