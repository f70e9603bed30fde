import { expect, test } from '@jest/globals';
import { RedisReplyError } from '../../../../src/errors.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import { outlastingWriteStops } from '../../../../src/redis/connection/write-stops.ts';

test('scripts keep their order if one is refused after a later one has begun to wait', async () => {
  const [first, second] = [Promise.withResolvers<undefined>(), Promise.withResolvers<undefined>()];
  const replies = [first.promise, second.promise];
  const written: string[] = [];
  const run = (_script: unknown, keys: string[]) => replies.shift() ?? Promise.resolve(written.push(...keys));
  const redis = outlastingWriteStops({ run } as unknown as RedisPort, () => true);
  const write = (key: string) => redis.run({} as never, [key], []);
  const refusal = new RedisReplyError('NOREPLICAS', 'Not enough good replicas to write.');

  const writes = [write('first'), write('second')];
  first.reject(refusal);
  await new Promise(setImmediate);
  writes.push(write('third'));
  second.reject(refusal);
  await Promise.all(writes);
  expect(written).toEqual(['first', 'second', 'third']);
});
