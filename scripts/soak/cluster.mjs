/**
 * Measures the cost of peers: the CPU use of ten idle workers, first alone and then among many others, where each
 * worker receives all heartbeats. Also reports the CPU use of Redis.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { projectRoot } from '../bench/places.mjs';
import { ProcessTree } from '../bench/process-tree.mjs';
import { until } from '../bench/until.mjs';

const MEASURED = 10;
const SETTLE_MS = 5000;
const WINDOW_MS = 30_000;
/** The allowed extra CPU use per worker, in percent of one core. */
const MOST_PERCENT = 1;

/** @returns {Promise<boolean>} whether the extra CPU use is within MOST_PERCENT */
export async function measureCluster({ server, log, size }) {
  const start = async (count, name) => {
    const args = [join(import.meta.dirname, 'members.mjs'), String(count), name];
    const tree = new ProcessTree({
      file: process.execPath,
      args,
      cwd: projectRoot,
      env: { CELERY_BROKER_URL: server.brokerUrl },
    });
    const isReady = () => tree.assertAlive() ?? tree.output.includes('ready');
    await until(isReady, { what: 'members', milliseconds: 120_000 });
    return tree;
  };
  /** Logs the CPU use per worker and that of Redis, in percent of one core. Returns the former. */
  const measure = async (tree, count) => {
    await sleep(SETTLE_MS);
    const [before, redisBefore, startedAt] = [
      tree.cpuMicroseconds(),
      await server.cpuMicroseconds(),
      performance.now(),
    ];
    await sleep(WINDOW_MS);
    const percent = (/** @type {number} */ microseconds) => microseconds / (performance.now() - startedAt) / 10;
    const redis = percent((await server.cpuMicroseconds()) - redisBefore);
    const each = percent(tree.cpuMicroseconds() - before) / MEASURED;
    log.step(
      'soak',
      `in a cluster of ${count}: ${each.toFixed(2)} % of a core for each worker, ${redis.toFixed(1)} % for Redis`,
    );
    return each;
  };
  const measured = await start(MEASURED, 'measured');
  const others = [];
  try {
    const small = await measure(measured, MEASURED);
    for (let at = MEASURED; at < size; at += MEASURED) others.push(await start(MEASURED, `others${at}`));
    const large = await measure(measured, size);
    return large - small <= MOST_PERCENT;
  } finally {
    await measured.stop();
    for (const each of others) await each.stop();
  }
}
