/**
 * Runs many tasks through one worker. The anonymous memory of all its processes must grow by at most 10% between the
 * first tenth of the tasks and the end. PSS is not used, because it varies with the number of other Node.js processes.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Celeriac } from 'celeriac';
import { projectRoot } from '../bench/places.mjs';
import { ProcessTree } from '../bench/process-tree.mjs';

const MOST_GROWTH = 1.1;
const BATCH = 2000;
const DEADLINE_MS = 20 * 60_000;
const KINDS = ['soak.add', 'soak.add', 'soak.add', 'soak.add', 'soak.progress', 'soak.wait', 'soak.fail', 'soak.add'];

/** @returns {Promise<boolean>} whether the growth is within the limit. Throws if a task is lost */
export async function soakMemory({ server, log, pool, tasks }) {
  const app = join(import.meta.dirname, 'memory-app.mjs');
  const cli = join(projectRoot, 'dist', 'cli', 'main.js');
  const tree = new ProcessTree({
    file: process.execPath,
    args: [cli, '-A', app, 'worker', '-P', pool, ...(pool === 'async' ? [] : ['-c', '2']), '-l', 'critical', '-E'],
    cwd: projectRoot,
    env: { CELERY_BROKER_URL: server.brokerUrl, CELERY_RESULT_BACKEND: server.backendUrl },
  });
  const client = new Celeriac('soak-client', {
    brokerUrl: server.brokerUrl,
    resultBackend: server.backendUrl,
    result_expires: 60,
  });
  let isOver = false;
  try {
    const started = Date.now();
    let sent = 0;
    let early;
    while (sent < tasks) {
      tree.assertAlive();
      if (Date.now() - started > DEADLINE_MS) throw new Error(`not done within ${DEADLINE_MS / 60_000} minutes`);
      const results = await Promise.all(
        Array.from({ length: Math.min(BATCH, tasks - sent) }, (_, i) => {
          const name = KINDS[i % KINDS.length];
          return client.sendTask(name, { args: name === 'soak.add' ? [i, 1] : [] });
        }),
      );
      // Waits for every result, to prove that the tasks ran.
      await Promise.all(
        results.map((result) =>
          result.get({ timeout: 120 }).catch((error) => {
            if (error.excType !== 'Error') throw error;
          }),
        ),
      );
      await Promise.all(results.map((result) => result.forget()));
      sent += results.length;
      if (early === undefined && sent >= tasks / 10) {
        await sleep(2000);
        early = tree.anonymousMebibytes();
        log.step('soak', `${sent} tasks: ${early.toFixed(1)} MiB in ${tree.size()} processes`);
      }
    }
    await sleep(2000);
    const late = tree.anonymousMebibytes();
    const seconds = (Date.now() - started) / 1000;
    log.step('soak', `${sent} tasks in ${seconds.toFixed(0)} s: ${late.toFixed(1)} MiB in ${tree.size()} processes`);
    const growth = late / early;
    log.step('soak', `pool ${pool}: ${((growth - 1) * 100).toFixed(1)} % more memory than after a tenth`);
    isOver = true;
    return growth <= MOST_GROWTH;
  } finally {
    if (!isOver) log.step('soak', tree.output.slice(-2000));
    await client.close();
    await tree.stop();
  }
}
