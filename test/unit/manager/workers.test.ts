import { expect, test } from '@jest/globals';
import { RedisReplyError } from '../../../src/errors.ts';
import { Celeriac } from '../../../src/index.ts';
import { System } from '../../../src/manager/api/system.ts';
import { Workers } from '../../../src/manager/api/workers.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';

test('the manager lists the queues of a Python worker', async () => {
  const { config } = new Celeriac('client');
  const answer = async <T>(value: T) => ({ 'py@host': value });
  const inspect = () => ({ registered: () => answer(['py.add']), activeQueues: () => answer([{ name: 'heavy' }]) });
  const control = { inspect, ping: async () => [{ 'py@host': { ok: 'pong' } }] };
  // No celeriac worker has a lease.
  const broker = { on: () => undefined, command: async () => [], pipeline: async () => [] };
  const workers = new Workers({ config, control } as unknown as Celeriac, broker as unknown as RedisPort);
  expect([...(await workers.cachedQueues())]).toEqual(['heavy']);
});

test('queues are listed even if the Redis user may not run SCAN', async () => {
  const { config, queues } = new Celeriac('client');
  const control = {
    inspect: () => ({ registered: async () => null, activeQueues: async () => null }),
    ping: async () => [],
  };
  const command = async (name: string): Promise<unknown> => {
    if (name === 'SCAN') throw new RedisReplyError('NOPERM', 'NOPERM ...');
    return [];
  };
  // Every key is empty.
  const run = async (_script: unknown, keys: string[]): Promise<number[]> => keys.map(() => 0);
  const broker = {
    on: () => undefined,
    command,
    run,
    pipeline: async (commands: unknown[]) => commands.map(() => null),
  };
  const system = new System({ config, queues, control } as unknown as Celeriac, broker as unknown as RedisPort);
  expect(await system.queues()).toEqual([{ name: 'celery', scheduled: 0, waiting: 0 }]);
});
