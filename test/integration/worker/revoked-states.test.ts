/** The states that the remote command `revoke` stores. A running or finished task keeps its state. */
import { beforeEach, expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/app/app.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';

const redis = useRedis();
let app: Celeriac;

beforeEach(() => {
  const url = redis.freshDb();
  app = autoClose(new Celeriac('revoked-states', { brokerUrl: url, resultBackend: url }));
  app.configure({ logger: keepingLogger([]) });
});

const revoke = (id: string): Promise<unknown> => app.control.revoke(id, { reply: true, limit: 1, timeout: 60 });

test('a revoke without terminate does not change the state or result of a running or finished task', async () => {
  const started = Promise.withResolvers<undefined>();
  const end = Promise.withResolvers<string>();
  app.task('tasks.slow', () => {
    started.resolve(undefined);
    return end.promise;
  });
  autoClose(await startTestWorker(app, {}));
  const result = await app.sendTask('tasks.slow');
  await started.promise;
  await revoke(result.id);
  expect(await result.state()).toBe('PENDING');
  end.resolve('value');
  expect(await result.get({ timeout: 60 })).toBe('value');
  await revoke(result.id);
  expect(await result.state()).toBe('SUCCESS');
});

test('a revoke stores REVOKED for a task that no worker is running', async () => {
  autoClose(await startTestWorker(app, {}));
  const result = await app.sendTask('tasks.elsewhere', { queue: 'elsewhere' });
  await revoke(result.id);
  expect(await result.state()).toBe('REVOKED');
});

test.each([
  ['revoke', (id: string) => app.control.revoke([id])],
  ['terminate', (id: string) => app.control.terminate(id)],
  ['revokeByStampedHeaders', () => app.control.revokeByStampedHeaders({ customer: 'gone' })],
  ['the command line', () => app.control.broadcast('revoke_by_stamped_headers', { headers: ['customer=gone'] })],
])('a revoke that is sent while no worker runs is honored by workers that start later (%s)', async (_, revokeNow) => {
  app.task('tasks.add', (x: number, y: number) => x + y);
  const results = [];
  for (const customer of ['gone', 'here']) {
    const task = app.signature('tasks.add', { args: [1, 2] });
    task.stamp({ customer });
    results.push(await task.applyAsync());
  }
  await revokeNow(results[0]?.id as string);
  autoClose(await startTestWorker(app, {}));
  expect(await results[1]?.get({ timeout: 60 })).toBe(3);
  await expect(results[0]?.get({ timeout: 60 })).rejects.toThrow('revoked');
});
