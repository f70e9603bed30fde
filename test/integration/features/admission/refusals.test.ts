/** If Redis refuses the check of a limit or the release of a Python caller's lock, the task still runs, and the log says so. */
import { expect, jest, test } from '@jest/globals';
import { ADMIT } from '../../../../src/features/admission/limits/scripts.ts';
import { Celeriac } from '../../../../src/index.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { testWorker } from '../../../support/worker.ts';

const server = useRedis();

test('a task succeeds although its Python lock cannot be released', async () => {
  const adminUrl = server.freshDb();
  const rules = ['reset', 'on', '>secret', '&*', '+@all', '~celer*', '~_kombu*', '~unacked*', '~*.pidbox*'];
  await testPort(adminUrl).command('ACL', 'SETUSER', 'locks', ...rules);
  const [url, lines] = [adminUrl.replace('//', '//locks:secret@'), [] as string[]];
  const app = autoClose(new Celeriac('locks', { brokerUrl: url, resultBackend: url }));
  app.configure({ logger: keepingLogger(lines) });
  const once = app.task('once', { pythonLock: { library: 'celery-once' } }, (order: number) => order);
  await testWorker(app).start();
  const result = await once.delay(7);
  expect(await result.get({ timeout: 60 })).toBe(7);
  expect(lines).toContainEqual(
    expect.stringContaining(`ERROR Task once[${result.id}]: its celery-once lock could not be released`),
  );
});

test('a task runs without its limit if the check fails in a way that no retry can cure', async () => {
  const [url, lines] = [server.freshDb(), [] as string[]];
  const app = autoClose(new Celeriac('limits', { brokerUrl: url, resultBackend: url }));
  app.configure({ logger: keepingLogger(lines) });
  const limited = app.task('limited', { limits: { concurrency: 1 } }, (order: number) => order);
  await testWorker(app).start();
  jest.spyOn(ADMIT, 'run').mockRejectedValueOnce(new Error('ERR Error running script'));
  for (const order of [1, 2]) expect(await (await limited.delay(order)).get({ timeout: 60 })).toBe(order);
  expect(lines.filter((line) => line.startsWith('ERROR'))).toEqual([
    'ERROR Cannot check limits in Redis, so these tasks run without their limits: limited',
  ]);
});
