/** Senders behind one address that follows the master. The former master keeps their connections open, as a replica. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { FileScheduler } from '../../../src/beat/file-scheduler.ts';
import { Beat } from '../../../src/beat/service.ts';
import { Celeriac, JobManager } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, tempFolder } from '../../support/fixture.ts';
import { Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { startServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

let address: Proxy;
let former: RedisPort;

beforeEach(async () => {
  const { url } = await startServer();
  [address, former] = [await Proxy.start(url), testPort(url)];
});

function openApp(options: object, settings = {}): Celeriac {
  const app = autoClose(new Celeriac('shop', { brokerUrl: address.url, resultBackend: address.url, ...settings }));
  app.configure({ logger: keepingLogger() });
  app.task('sync', options, (shop: string) => shop);
  return app;
}

/** Returns the new master, which starts empty. */
async function handOver(): Promise<RedisPort> {
  const { url, port } = await startServer();
  address.redirect(port);
  await former.command('REPLICAOF', '127.0.0.1', port);
  return testPort(url);
}

describe.each([
  ['an ordinary task', {}],
  ['a unique task', { unique: { by: '0' } }],
])('after a handover, %s reaches the new master', (_, options) => {
  test('from a client', async () => {
    const app = openApp(options);
    await app.sendTask('sync', { args: ['before'] });
    const master = await handOver();
    await Promise.all(['one', 'two'].map((shop) => app.sendTask('sync', { args: [shop] })));
    expect(await master.command('LLEN', 'celery')).toBe(2);
  });

  test('from createJob', async () => {
    const manager = autoClose(new JobManager(openApp(options)));
    await manager.createJob('sync', { args: ['before'] });
    const master = await handOver();
    await manager.createJob('sync', { args: ['after'] });
    expect(await master.command('LLEN', 'celery')).toBe(1);
  });

  test('from a beat', async () => {
    const beatSchedule = { sync: { task: 'sync', args: ['shop'], schedule: 0.2 } };
    const app = openApp(options, { beatSchedule, beatScheduleFilename: join(tempFolder(), 'runs') });
    void autoClose(new Beat(app, new FileScheduler(app))).run();
    await until('the first run', () => former.command('LLEN', 'celery'));
    const master = await handOver();
    await until('a later run', () => master.command('LLEN', 'celery'));
    expect(await master.command('LINDEX', 'celery', 0)).toContain('"task": "sync"');
  });
});

test('after a handover, a debounced call reaches the new master', async () => {
  const app = openApp({});
  const send = (key: string) => app.sendTask('sync', { args: [key], debounce: { key, wait: 60 } });
  await send('before');
  const master = await handOver();
  await send('after');
  expect(await master.command('HLEN', 'unacked')).toBe(1);
});
