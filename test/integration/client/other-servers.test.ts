import { expect, test } from '@jest/globals';
import { BrokerConnectionError, Celeriac } from '../../../src/index.ts';
import { parseRedisTarget } from '../../../src/redis/address/url.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';

const server = useRedis();

test("a connection to another Redis, such as that of Python's locks, is closed with the app", async () => {
  const app = autoClose(new Celeriac('shop', { brokerUrl: server.freshDb() }));
  const other = app.connectTo(parseRedisTarget(server.freshDb()));
  expect(await other.command('PING')).toBe('PONG');
  await app.close();
  await expect(other.command('PING')).rejects.toThrow(BrokerConnectionError);
});
