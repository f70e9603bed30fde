/**
 * Runs five workers under one limit of 10 tasks per second, with a large backlog of two priorities. Checks how many
 * tasks start in a minute and in any one second, and whether the workers' memory grows with the backlog.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { projectRoot } from '../bench/places.mjs';
import { ProcessTree } from '../bench/process-tree.mjs';
import { until } from '../bench/until.mjs';
import { CeleryWorkload } from '../bench/workloads/celery.mjs';

const WORKERS = 5;
const RATE = 10;
const MOST_IN_A_SECOND = RATE + 1;
const WINDOW_SECONDS = 60;
const FEW = 1000;
/** The allowed growth per worker, from FEW waiting tasks to all. Moving them to the wait list uses some memory. */
const MOST_GROWTH_MEBIBYTES = 100;

/** @returns {Promise<boolean>} whether the rate and the memory growth are within their limits */
export async function measureLimits({ server, log, waiting }) {
  const workload = new CeleryWorkload(server);
  const admin = server.connect(0);
  const workers = [];
  const add = async (count, priority) => {
    const set = async () => Number(await admin.zcard('celeriac:waiting:celery'));
    const before = await set();
    await workload.stage(count, { task: 'soak.limited', priority });
    await workload.release();
    const most = before + count - 50 * WORKERS;
    await until(async () => (await set()) >= most || (await admin.llen('celery')) === 0, {
      what: `${count} tasks that wait`,
      milliseconds: 600_000,
      everyMs: 500,
    });
    await sleep(5000);
  };
  const memory = () => workers.reduce((sum, tree) => sum + tree.anonymousMebibytes(), 0) / WORKERS;
  try {
    for (let i = 0; i < WORKERS; i += 1) {
      const args = [
        '-A',
        join(import.meta.dirname, 'limits-app.mjs'),
        'worker',
        '-n',
        `limited${i}@soak`,
        '-l',
        'critical',
      ];
      workers.push(
        new ProcessTree({
          file: process.execPath,
          args: [join(projectRoot, 'dist', 'cli', 'main.js'), ...args],
          cwd: projectRoot,
          env: { CELERY_BROKER_URL: server.brokerUrl, CELERY_RESULT_BACKEND: server.backendUrl },
        }),
      );
    }
    await add(FEW, 9);
    const early = memory();
    // Each task of the second half belongs ahead of the whole first half.
    await add(Math.floor((waiting - FEW) / 2), 9);
    await add(Math.ceil((waiting - FEW) / 2), 3);
    await admin.del('soak:starts');
    await sleep(WINDOW_SECONDS * 1000);
    const starts = (await admin.lrange('soak:starts', 0, -1)).map(Number);
    const late = memory();
    const inASecond = Math.max(...starts.map((at, i) => starts.slice(i).filter((next) => next < at + 1).length));
    const pace = starts.length / WINDOW_SECONDS;
    log.step('soak', `${pace.toFixed(2)} tasks a second for ${WINDOW_SECONDS} s, at most ${inASecond} in any second`);
    log.step(
      'soak',
      `a worker has ${early.toFixed(0)} MiB with ${FEW} tasks that wait, ${late.toFixed(0)} with ${waiting}`,
    );
    const keepsPace = Math.abs(pace - RATE) <= RATE * 0.05 && inASecond <= MOST_IN_A_SECOND;
    return keepsPace && late - early <= MOST_GROWTH_MEBIBYTES;
  } finally {
    for (const tree of workers) await tree.stop();
    workload.close();
    admin.disconnect();
  }
}
