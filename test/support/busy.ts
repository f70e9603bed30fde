/** Blocks a Redis server with an endless script, so that it rejects other commands with BUSY. */
import { openRedis } from '../../src/redis/connection/connection.ts';
import { parseRedisTarget } from '../../src/redis/address/url.ts';
import { onCleanup } from './cleanup.ts';
import { until } from './until.ts';

/** Resolves once the server is busy, with a function that kills the script. */
export async function keepBusy(url: string): Promise<() => Promise<void>> {
  const target = parseRedisTarget(url);
  const admin = openRedis(target);
  const killer = openRedis(target);
  for (const port of [admin, killer]) onCleanup(() => port.destroy());
  await killer.connect();
  await admin.command('CONFIG', 'SET', 'lua-time-limit', 1);
  const script = admin.command('EVAL', 'while true do end', 0).catch(String);
  await until('it is busy', async () => {
    // This connection fails on the first BUSY error instead of retrying.
    const hasty = openRedis(target, { busyLimitMs: 0, maxRetries: 1 });
    const outcome = await hasty.connect().then(String, String);
    hasty.destroy();
    return outcome.includes('busy running a script');
  });
  return async () => {
    await killer.command('SCRIPT', 'KILL');
    await script;
    admin.destroy();
    killer.destroy();
  };
}
