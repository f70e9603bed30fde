/** Commands, transactions and pipelines pass `maxmemory` only if the worker's messages free as much as they add. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { Credit } from '../../../src/redis/memory/credit.ts';
import { withOverdraft } from '../../../src/redis/memory/overdraft.ts';
import { testPort } from '../../support/channel.ts';
import { startServer } from '../../support/redis.ts';

/** More than the credit that a worker starts with. */
const value = Buffer.alloc(300_000, 0xff);
let redis: RedisPort;

beforeEach(async () => {
  redis = testPort((await startServer()).url);
  await redis.command('SET', 'other', 'kept');
  await redis.command('CONFIG', 'SET', 'maxmemory', 1);
});

/** Returns the connection of a worker whose running tasks have messages of this size. */
async function portOf(unfinishedBytes: number): Promise<RedisPort> {
  const credit = new Credit();
  credit.open(() => unfinishedBytes);
  const port = withOverdraft(redis, { credit, kind: 'state' });
  // The usage at the first refusal becomes the ceiling. It must not include the query buffer of a large write, because
  // Redis can free that at any moment, and `value` would then fit. So the server is new, and the first write is small.
  await port.command('SET', 'first', 'small');
  return port;
}

const commands = [
  ['SETEX', 'key', 600, value],
  ['GET', 'other'],
  ['PUBLISH', 'key', 'stored'],
] as const;
const refusal = expect.objectContaining({ reply: 'OOM' });

describe.each<[kind: string, write: (port: RedisPort) => Promise<unknown>, accepted: unknown, refused: unknown]>([
  ['a command', (port) => port.command(...commands[0]), 'OK', refusal],
  ['a transaction', (port) => port.transaction(commands), ['OK', 'kept', 0], refusal],
  ['a pipeline', (port) => port.pipeline(commands), ['OK', 'kept', 0], [refusal, 'kept', 0]],
])('%s on a full Redis', (_kind, write, accepted, refused) => {
  test('is applied and gets its usual reply if the credit covers it', async () => {
    expect(await write(await portOf(value.length))).toEqual(accepted);
    expect(value.equals((await redis.commandBuffers('GET', 'key')) as Buffer)).toBe(true);
    expect(await redis.command('TTL', 'key')).toBeGreaterThan(0);
  });

  test('is refused if it adds more than the credit', async () => {
    expect(await write(await portOf(0)).catch((error: unknown) => error)).toEqual(refused);
    expect(await redis.command('EXISTS', 'key')).toBe(0);
  });
});
