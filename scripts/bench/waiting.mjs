/**
 * Measures paging through, sampling and searching a queue of a million messages, and a queue of large messages
 * (docs/contributing/performance.md). Needs 1.2 GB of memory. SLOWLOG counts elapsed time, so on a busy machine look
 * at Redis' CPU time per call instead.
 *
 * Usage: npm run bench:waiting
 */
import { randomUUID } from 'node:crypto';
import { build } from '../bootstrap/build.mjs';
import { openLifetime } from '../bootstrap/lifetime.mjs';
import { log } from '../bootstrap/log.mjs';
import { startRedis } from '../bootstrap/redis/redis.mjs';

const QUEUES = [
  { queue: 'long', count: 1_000_000, argumentBytes: 10, batch: 1000 },
  { queue: 'large', count: 300, argumentBytes: 750_000, batch: 5 },
];

const lifetime = openLifetime();
try {
  await build({ log });
  const server = await startRedis({ log, urlFrom: null });
  lifetime.defer(server.stop);
  const { Celeriac } = await import('../../dist/index.js');
  const app = new Celeriac('bench', { brokerUrl: server.urlOf(0) });
  lifetime.defer(() => app.close());
  const { broker, control } = app;
  await broker.command('CONFIG', 'SET', 'slowlog-log-slower-than', 1000);
  await broker.command('CONFIG', 'SET', 'slowlog-max-len', 100_000);
  for (const scenario of QUEUES) {
    const { queue } = scenario;
    const last = await fill(app, scenario);
    await measure(broker, 'first page', () => control.listWaiting({ queue }));
    await measure(broker, 'sample', () => control.sampleQueue(queue));
    await measure(broker, 'search for the last', () => control.listWaiting({ queue, search: last, timeout: 120 }));
    await broker.command('UNLINK', queue);
  }
} finally {
  await lifetime.close();
}

/** Fills a queue with copies of one message, each with its own id. Returns the last id. */
async function fill(app, { queue, count, argumentBytes, batch }) {
  const { id } = await app.sendTask('mails.send', { args: ['ann@example.com', 'x'.repeat(argumentBytes)], queue });
  const message = await app.broker.command('RPOP', queue);
  const parts = message.split(id);
  let ids = [];
  for (let sent = 0; sent < count; sent += batch) {
    ids = Array.from({ length: batch }, () => randomUUID());
    await app.broker.command('LPUSH', queue, ...ids.map((each) => parts.join(each)));
  }
  console.log(`${count} messages of ${message.length} bytes`);
  return ids.at(-1);
}

async function measure(redis, what, work) {
  const cpuMs = async () =>
    [...(await redis.command('INFO', 'cpu')).matchAll(/used_cpu_(?:sys|user):(\S+)/gu)].reduce(
      (sum, [, seconds]) => sum + seconds * 1000,
      0,
    );
  await redis.pipeline([
    ['SLOWLOG', 'RESET'],
    ['CONFIG', 'RESETSTAT'],
  ]);
  const [cpuBefore, startedAt] = [await cpuMs(), performance.now()];
  await work();
  const [ms, cpu] = [performance.now() - startedAt, (await cpuMs()) - cpuBefore];
  const calls = Number(/cmdstat_evalsha:calls=(\d+)/u.exec(await redis.command('INFO', 'commandstats'))?.[1]);
  const slow = (await redis.command('SLOWLOG', 'GET', 100_000)).map(([, , micros]) => micros / 1000);
  const longest = slow.length === 0 ? 'under 1' : Math.max(...slow).toFixed(1);
  console.log(
    `  ${what}: ${Math.round(ms)} ms; ${calls} calls, ${(cpu / calls).toFixed(1)} ms of Redis' CPU each; ` +
      `longest ${longest} ms, ${slow.filter((each) => each > 10).length} above 10 ms`,
  );
}
