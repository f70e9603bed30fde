/** With the URLs of independent servers, all connections of a worker follow the one that takes messages. */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import { testPort } from '../../support/channel.ts';
import { startWorker } from '../../support/processes.ts';
import { startServer } from '../../support/redis.ts';
import { openShop } from '../../support/shop.ts';
import { until } from '../../support/until.ts';

const APP = join(import.meta.dirname, '../../fixtures/apps/relay.mjs');

/** Each server has a password of its own. */
async function startBroker(password: string) {
  const server = await startServer(['--requirepass', password]);
  const url = `redis://:${password}@127.0.0.1:${server.port}/0`;
  const [admin, { app }] = [testPort(url), openShop(url)];
  const clients = async (): Promise<string[]> =>
    String(await admin.command('CLIENT', 'LIST'))
      .split('\n')
      .filter((line) => line.includes(' name=worker '));
  /** Resolves once the worker has run a task of this server, has sent one to it, and has replied on it. */
  const isUsed = async (): Promise<void> => {
    await app.sendTask('relay');
    await until('the relayed task', () => admin.command('RPOP', 'relayed'));
    await until('a reply', async () => (await app.control.ping({ limit: 1 })).length > 0);
  };
  return { url, admin, clients, isUsed };
}

test.each(['prefork', 'threads'])('the connections of a worker with pool %s stay together', async (pool) => {
  const [first, second] = await Promise.all([startBroker('one'), startBroker('two')]);
  const settings = { broker_transport_options: { client_name: 'worker' } };
  const worker = await startWorker(
    { broker: `${first.url};${second.url}`, backend: (await startServer()).url },
    { app: APP, settings, args: ['-P', pool, '-c', '1'] },
  );
  await first.isUsed();

  // The oldest connection is the one that takes messages.
  const oldest = Math.min(...(await first.clients()).map((line) => Number(/^id=(\d+)/u.exec(line)?.[1])));
  await first.admin.command('CLIENT', 'KILL', 'ID', oldest);
  await second.isUsed();
  await until('all connections have left the first server', async () => (await first.clients()).length === 0);

  await second.admin.command('CLIENT', 'KILL', 'TYPE', 'pubsub');
  await second.isUsed();
  expect(await first.clients()).toEqual([]);
  expect(await worker.stop()).toBe(0);
});
