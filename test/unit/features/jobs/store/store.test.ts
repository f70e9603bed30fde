import { expect, test } from '@jest/globals';
import { BrokerConnectionError, RedisReplyError } from '../../../../../src/errors.ts';
import { STANDARD_KEYS } from '../../../../../src/features/jobs/store/format/keys.ts';
import { JobStore } from '../../../../../src/features/jobs/store/access/store.ts';
import type { RedisPort } from '../../../../../src/redis/base/port.ts';

const storeThat = (commandBuffers: () => Promise<unknown>): JobStore =>
  new JobStore({ commandBuffers } as unknown as RedisPort, STANDARD_KEYS);

test('messageIfValid returns null for a corrupt message, but throws if Redis is unreachable', async () => {
  const wrongType = new RedisReplyError('WRONGTYPE', 'Operation against a key holding the wrong kind of value');
  const away = new BrokerConnectionError('away');
  expect(await storeThat(async () => [Buffer.from('{"task"'), null]).messageIfValid('id')).toBeNull();
  expect(await storeThat(async () => [null, Buffer.from('{"task"')]).messageIfValid('id')).toBeNull();
  expect(await storeThat(() => Promise.reject(wrongType)).messageIfValid('id')).toBeNull();
  await expect(storeThat(() => Promise.reject(away)).messageIfValid('id')).rejects.toBe(away);
});
