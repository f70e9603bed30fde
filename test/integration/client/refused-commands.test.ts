/** What an app does in the background continues if Redis refuses one of its commands. */
import { expect, jest, test } from '@jest/globals';
import { Celeriac, chain } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const server = useRedis();

async function proxiedApp(): Promise<{ app: Celeriac; proxy: Proxy; log: string[] }> {
  const proxy = await Proxy.start(server.freshDb());
  const app = autoClose(new Celeriac('shop', { brokerUrl: proxy.url, taskSendSentEvent: true }));
  const log: string[] = [];
  app.configure({ logger: keepingLogger(log) });
  return { app, proxy, log };
}

test('a receiver that cannot ask workers for a heartbeat logs a warning, and still receives events', async () => {
  const { app, proxy, log } = await proxiedApp();
  proxy.fail((command) => command.some((word) => word.includes('pidbox')));
  const types: string[] = [];
  await autoClose(app.events.receiver({ '*': ({ type }) => void types.push(type) })).start();
  await until('the warning', () => log.some((line) => line.includes('could not be asked')));
  expect(log).toEqual([expect.stringMatching(/^WARNING Workers could not be asked to announce themselves: \w/u)]);
  await app.sendTask('resize');
  await until('the event', () => types.includes('task-sent'));
});

test('a worker whose check for an unserved queue has failed repeats it for the next task', async () => {
  const { app, proxy, log } = await proxiedApp();
  const first = app.task('first', () => 1);
  autoClose(await startTestWorker(app));
  // The check needs the worker's own reply, and allows only a second for it.
  const broadcast = app.control.broadcast.bind(app.control);
  jest
    .spyOn(app.control, 'broadcast')
    .mockImplementation((method, args, options) => broadcast(method, args, { ...options, limit: 1, timeout: 60 }));
  const send = (): Promise<unknown> => chain(first.s(), app.signature('resize', { queue: 'images' })).delay();
  let hasFailed = false;
  proxy.fail(([name, list]) => !hasFailed && (hasFailed = name === 'EXISTS' && list === 'images'));
  await send();
  await until('the failed check', () => hasFailed);
  await send();
  await until('the warning', () =>
    log.some((line) => line.includes('Task resize was sent to queue "images", which no')),
  );
});
