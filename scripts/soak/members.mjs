/**
 * Usage: node scripts/soak/members.mjs COUNT NAME [--asking]      with CELERY_BROKER_URL
 *
 * Runs COUNT workers in one process, each a full member with its own connections, lease, mailbox, gossip and heartbeat.
 * Prints `ready` when all are consuming. With --asking, each also pings its peers in a loop, so that a kill can
 * interrupt a pending request.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Celeriac, createLogger, startWorker } from 'celeriac';

const [count, name, ...flags] = process.argv.slice(2);
const logger = createLogger({ level: 'error' });
const apps = Array.from({ length: Number(count) }, () => {
  const app = new Celeriac('soak', { workerPrefetchMultiplier: 1 });
  app.configure({ logger });
  return app;
});
// Starts them one at a time, because starting all at once would block the event loop.
for (const [i, app] of apps.entries())
  await startWorker(app, { hostname: `${name}-${i}@soak`, pool: 'async', concurrency: 1 });
process.stdout.write('ready\n');
if (flags.includes('--asking')) {
  for (const app of apps)
    void (async () => {
      for (;;) {
        await app.control.inspect({ timeout: 5, limit: 1 }).ping();
        await sleep(100);
      }
    })();
}
