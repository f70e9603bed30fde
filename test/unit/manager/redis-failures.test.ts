import { expect, test } from '@jest/globals';
import { BackendError, BrokerConnectionError, RedisReplyError } from '../../../src/errors.ts';
import { problemOf } from '../../../src/manager/api/problem.ts';
import { RedisHealth } from '../../../src/manager/api/redis-health.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';

const reply = (code: string, text = ''): Error => new RedisReplyError(code, `redis://private:6379: ${code} ${text}`);
const refusing = (code: string): RedisHealth =>
  new RedisHealth([
    { isReady: false, on: () => undefined, command: () => Promise.reject(reply(code)) } as unknown as RedisPort,
  ]);

test.each([
  ['out of memory', reply('OOM')],
  ['read-only', new BackendError('private', { cause: reply('READONLY') })],
  ['ACL', reply('NOPERM')],
  ['lacks a command', reply('ERR', 'unknown command SCAN')],
  ['cannot be reached', new BrokerConnectionError('private')],
])('a known failure of Redis is a 503 that names the cause, but no address: %s', (cause, error) => {
  expect(problemOf(error)).toMatchObject({ status: 503, detail: expect.stringContaining(cause) });
  expect(JSON.stringify(problemOf(error))).not.toContain('private');
});

test('any other reply is an internal error', () => {
  expect(problemOf(reply('ERR', 'syntax error'))).toBeNull();
});

test('a refused PING names its cause', async () => {
  expect(await refusing('BUSY').assertAvailable().catch(problemOf)).toMatchObject({
    detail: expect.stringContaining('blocked by a script'),
  });
});

test('a Redis that cannot write to its disk is available for reads', async () => {
  expect(await refusing('MISCONF').isAvailable()).toBe(true);
});
