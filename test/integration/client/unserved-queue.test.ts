/**
 * A caller is informed if its task waits in a queue that no worker consumes, but not if a worker has already taken the
 * task.
 */
import { expect, jest, test } from '@jest/globals';
import { Celeriac, chain, group } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();

/** Holds each timeout back until its diagnosis has ended. On a busy machine, that can take longer than the error waits for it. */
async function awaitDiagnoses(app: Celeriac): Promise<void> {
  const backend = await app.backend();
  const wait = backend.wait.bind(backend);
  const diagnoses = jest.spyOn(app.canvas.results, 'whyPending').mock.results;
  jest.spyOn(backend, 'wait').mockImplementation((...args) => wait(...args).finally(() => diagnoses.at(-1)?.value));
}

test("a timeout error names the task's queue only if no worker consumes it", async () => {
  const url = server.freshDb();
  const app = autoClose(
    new Celeriac('shop', {
      brokerUrl: url,
      resultBackend: url,
      taskRoutes: { 'images.*': { queue: 'images' } },
    }),
  );
  app.configure({ logger: keepingLogger() });
  app.task('slow', { bind: true }, (task) => new Promise((resolve) => task.signal.addEventListener('abort', resolve)));
  await awaitDiagnoses(app);
  const alone = await app.sendTask('images.resize');
  await expect(alone.get({ timeout: 2 })).rejects.toThrow(
    /not ready after 2 s: it waits in queue images, which no responding worker consumes$/,
  );
  const taken = await app.sendTask('prints.make', { queue: 'prints' });
  await app.broker.command('DEL', 'prints');
  await expect(taken.get({ timeout: 2 })).rejects.toThrow(/not ready after 2 s$/);
  autoClose(await startTestWorker(app));
  const running = await app.sendTask('slow');
  await expect(running.get({ timeout: 2 })).rejects.toThrow(/not ready after 2 s$/);
  await expect(alone.get({ timeout: 2 })).rejects.toThrow(/queue images/);
  await running.revoke({ terminate: true });
});

test('a timeout error says when the task is due, if that is in the future', async () => {
  const url = server.freshDb();
  const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url }));
  const errorOf = async (sent: Promise<{ get(options: object): Promise<unknown> }>): Promise<string> =>
    String(await (await sent).get({ timeout: 0.05 }).catch((error: unknown) => error));
  const late = app.signature('remind', { countdown: 60_000 });
  const countdown = /: remind is not due until 20\S+Z, because its countdown is 60000 seconds\. Wait longer, or /u;
  expect(await errorOf(app.sendTask('remind', { countdown: 60_000 }))).toMatch(countdown);
  expect(await errorOf(group(late, late).delay())).toMatch(countdown);
  expect(await errorOf(chain(late, app.signature('next')).delay())).toMatch(countdown);
  for (const eta of [new Date('2100-01-01T00:00:00Z'), '2100-01-01T09:00:00+09:00'])
    expect(await errorOf(app.sendTask('remind', { eta }))).toContain('not due until 2100-01-01T00:00:00.000Z, its eta');
  for (const options of [{ eta: new Date(0) }, { countdown: 0.01 }, { eta: '2100-01-01T00:00:00' }])
    expect(await errorOf(app.sendTask('remind', options))).toMatch(/not ready after 0.05 s$/u);
});

test.each([
  [false, 1],
  [true, 0],
])('a worker with isIsolated %s starts %i watches for unserved queues', async (isIsolated, watches) => {
  const app = autoClose(new Celeriac('shop', { brokerUrl: server.freshDb() }));
  app.configure({ logger: keepingLogger() });
  const watch = jest.spyOn(app, 'watchFollowUps');
  await testWorker(app, { isIsolated }).start();
  expect(watch).toHaveBeenCalledTimes(watches);
});
