/** Lets a check begin with the recovery of its dump's killed worker. `check.mjs` waits for that instead. */
import { openRedis } from './resp.mjs';

/**
 * After a restart of Redis, no worker counts as dead until a lease has passed. This names the running server as the one that
 * took the last renewals, so that loading the dump is no restart. Call it before a worker starts.
 */
export async function skipWaitAfterRestart(server) {
  const broker = await openRedis(server.port, 0);
  const [, id] = /^run_id:(\w+)/m.exec(await broker.call('INFO', 'server'));
  // The visibility sweep would return the wait lists of an old dump to their queue, and a restart also postpones it.
  await broker.call('SET', 'unacked_mutex', 'check', 'EX', 300);
  for (const instance of await broker.call('ZRANGE', 'celeriac:members', 0, -1)) {
    const member = `celeriac:member:${instance}`;
    if ((await broker.call('HEXISTS', member, 'server')) === 1) await broker.call('HSET', member, 'server', id);
  }
}
