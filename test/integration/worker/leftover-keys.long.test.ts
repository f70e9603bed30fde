/**
 * As long as one worker is alive, killed workers and clients killed while awaiting a reply leave no permanent keys in
 * Redis. For a thousand kills, run `npm run soak -- --churn 1000`.
 */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac } from '../../../src/app/app.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { launch, startWorker } from '../../support/processes.ts';
import { script } from '../../support/scripts.ts';
import { until } from '../../support/until.ts';

const { findLeftovers } = await script('soak/leftovers');
const members = join(import.meta.dirname, '..', '..', '..', 'scripts', 'soak', 'members.mjs');

const server = useRedis();

test('a live worker cleans up all permanent keys of killed workers and clients', async () => {
  const broker = server.freshDb();
  const redis = testPort(broker);
  const app = autoClose(new Celeriac('asking', { brokerUrl: broker }));
  await startWorker({ broker }, { args: ['-n', 'living@soak'] });
  const inspect = app.control.inspect({ destination: ['living@soak'], timeout: 60 });
  const left = (): Promise<string[]> =>
    findLeftovers({ send: (...words) => redis.command(...(words as [string])), alive: new Set(['living@soak']) });

  for (const name of ['a', 'b']) {
    const env = { ...process.env, CELERY_BROKER_URL: broker };
    const dying = await launch(process.execPath, [members, '5', name, '--asking'], env, /ready/u);
    for (let call = 0; call < 20; call += 1) expect(await inspect.ping()).not.toBeNull();
    await dying.kill();
  }
  expect((await left()).length).toBeGreaterThanOrEqual(5);
  await until('nothing is left', async () => (await left()).length === 0, 250_000);
});
