import { expect, test } from '@jest/globals';
import { REPUBLISH } from '../../../src/backend/redis/scripts.ts';
import { useRedis } from '../../support/fixture.ts';
import { calls, Proxy } from '../../support/proxy.ts';
import { until } from '../../support/until.ts';
import { testBackend } from './harness.ts';

const server = useRedis();

test("a refused second publish of a canvas's result is logged at debug level, and the result stays stored", async () => {
  const proxy = await Proxy.start(server.freshDb());
  const { backend, log } = testBackend(proxy.url);
  const isRepublish = calls(REPUBLISH);
  proxy.fail((command) => isRepublish(command) || command.includes(REPUBLISH.lua));
  await backend.store({ taskId: 'a', state: 'SUCCESS', result: 1, endsCanvas: true });
  await until('the log line', () => log.length > 0);
  expect(log).toMatchObject([{ level: 'debug', message: 'results were not published a second time' }]);
  expect(await backend.fetch('a')).toMatchObject({ result: 1 });
});
