/** Current workers share unique keys with workers of 2.0.0, as during an upgrade. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { BrokerKeys } from '../../src/broker/base/keys.ts';
import { Celeriac, type AsyncResult } from '../../src/index.ts';
import type { RedisPort } from '../../src/redis/base/port.ts';
import { testPort } from '../support/channel.ts';
import { autoClose, tempFolder, useRedis } from '../support/fixture.ts';
import { startWorker } from '../support/processes.ts';
import { describeWithRelease, releasedApp } from '../support/released.ts';
import { linesOf } from '../support/run-lines.ts';
import { makeDue } from '../support/time-passes.ts';
import { until } from '../support/until.ts';

const APP = join(import.meta.dirname, '..', 'fixtures', 'apps', 'limits.mjs');
const keys = new BrokerKeys();

describeWithRelease('unique tasks beside a worker of 2.0.0', () => {
  const server = useRedis();
  let redis: RedisPort;
  let client: Celeriac;
  let folder: string;

  beforeAll(async () => {
    const url = server.freshDb();
    redis = testPort(url);
    folder = tempFolder();
    client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
    // The client takes the unique key of these tasks when it sends them. It sends the others as a Python program would.
    for (const task of ['unique.skip', 'unique.after', 'unique.retries'])
      client.task(task, { unique: { by: 'key' } }, (_log: string, key: string) => key);
    const released = await releasedApp(APP);
    const argsOf = (name: string): string[] => ['-c', '10', '-Q', name, '-n', `${name}@%h`];
    await Promise.all([
      startWorker({ broker: url }, { ...released, args: argsOf('old') }),
      startWorker({ broker: url }, { app: APP, args: argsOf('new') }),
    ]);
  });

  const outcome = (sent: AsyncResult): Promise<unknown> =>
    sent.get({ timeout: 120 }).catch((error: unknown) => (error as Error).message);

  describe.each([
    ['old', 'new'],
    ['new', 'old'],
  ])('a unique task is on the %s worker, and its duplicates are on the %s one', (here, there) => {
    test.each([
      ['unique.skip', 0, [1, 'duplicate', 'duplicate']],
      ['unique.join', 2, [1, 1, 1]],
      ['unique.after', 1, [1, 'duplicate', 3]],
    ])(
      "%s discards each duplicate, gives it the first call's result or runs it later, as its onDuplicate option says",
      async (task, waiting, expected) => {
        const [log, gate] = [join(folder, `${task}.${here}`), join(folder, `${task}.${here}.gate`)];
        writeFileSync(log, '');
        const send = (queue: string, write: number) => client.sendTask(task, { args: [log, here, gate, write], queue });
        const first = await send(here, 1);
        await until('the holder to run', () => linesOf(log).length === 1);
        const others = [await send(there, 2), await send(there, 3)];
        for (const refused of others.slice(0, 2 - waiting)) await outcome(refused);
        await until('the others to wait', async () => (await redis.command('ZCARD', keys.parked(there))) === waiting);
        writeFileSync(gate, '');
        expect(await Promise.all([first, ...others].map(outcome))).toEqual(expected);
        expect(linesOf(log).map(({ sign }) => sign)).toEqual(
          task === 'unique.after' ? ['+', '-', '+', '-'] : ['+', '-'],
        );
      },
    );

    test('a task keeps its unique key while it waits for a retry', async () => {
      const args = [join(folder, 'retries'), here, 0];
      const first = await client.sendTask('unique.retries', { args, queue: here });
      await until('the retry to wait', async () => (await redis.command('ZCARD', keys.parked(here))) === 1);
      expect(await outcome(await client.sendTask('unique.retries', { args, queue: there }))).toBe('duplicate');
      await first.revoke();
      await until('the revoked retry to end', async () => {
        await makeDue(redis, here);
        return (await redis.command('HLEN', keys.unacked)) === 0;
      });
    });
  });
});
