/** The error of a Python child, and the classes in the retry options of the step around its call. */
import { expect, test } from '@jest/globals';
import { Celeriac } from '../../../../src/index.ts';
import { startTestWorker } from '../../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { startPythonWorker } from '../../../support/processes.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';

const server = useRedis();

class ValueError extends Error {}
class Declined extends Error {}

test("a step does not retry a Python child's error whose class it lists, by name or by registration", async () => {
  const broker = server.freshDb();
  const app = autoClose(new Celeriac('shop', { brokerUrl: broker, resultBackend: broker }));
  app.configure({ logger: keepingLogger() });
  const classes = { ValueError, Declined };
  const pay = app.task('pay', { bind: true, queue: 'node' }, async (task, name: keyof typeof classes) => {
    const charge = () => task.call('charge', app.signature('tasks.fail', { args: ['no funds'] }));
    await task.step('pay', charge, { maxRetries: 1, defaultRetryDelay: 0, dontAutoretryFor: [classes[name]] });
  });
  await startPythonWorker({ broker });
  autoClose(await startTestWorker(app, { queues: ['node'] }));
  const children = async (name: keyof typeof classes): Promise<number> => {
    const count = async () => ((await app.broker.command('KEYS', 'celery-task-meta-*-8ca1-*')) as string[]).length;
    const before = await count();
    await expect((await pay.delay(name)).get({ timeout: 60 })).rejects.toThrow('no funds');
    return (await count()) - before;
  };
  expect([await children('ValueError'), await children('Declined')]).toEqual([1, 2]);
  app.errorClass('builtins.ValueError', Declined);
  expect(await children('Declined')).toBe(1);
}, 120_000);
