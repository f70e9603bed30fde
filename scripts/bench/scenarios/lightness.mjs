/**
 * Measures celeriac's footprint: its import time next to that of ioredis, the memory of an idle worker next to the
 * baseline's, both before and after a backlog, and the memory of one prefork child.
 */
import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { celeriac } from '../contenders/celeriac.mjs';
import { baseline } from '../contenders/baseline.mjs';
import { projectRoot } from '../places.mjs';
import { ProcessTree } from '../process-tree.mjs';
import { median } from '../stats.mjs';
import { drain, withWorker } from '../turn.mjs';

const run = promisify(execFile);

/** Time for a worker to release the memory that it used for start-up or a backlog. */
const REST_MS = 30_000;

/** Measures CPU time, so that a busy machine is not mistaken for a slow import. */
async function importMs(specifier) {
  const program = `const before = process.cpuUsage();
    await import(${JSON.stringify(specifier)});
    const { user, system } = process.cpuUsage(before);
    console.log((user + system) / 1000);`;
  const args = ['--input-type=module', '--eval', program];
  return Number((await run(process.execPath, args, { cwd: projectRoot })).stdout);
}

/** Measures the private memory of an idle worker. Shared memory would depend on the number of processes. */
async function idle({ id, command }, { server }, measure = (tree) => tree.anonymousMebibytes()) {
  const tree = new ProcessTree(command({ server }));
  try {
    await sleep(REST_MS);
    tree.assertAlive();
    return measure(tree);
  } catch (error) {
    throw new Error(`${id}: ${error.message}`, { cause: error });
  } finally {
    await tree.stop();
  }
}

/** Measures the private memory of an idle worker after a backlog. */
function afterWork(contender, environment, tasks) {
  return withWorker(contender, environment, async ({ workload, tree }) => {
    await drain({ server: environment.server, workload, tree, count: tasks });
    await sleep(REST_MS);
    return tree.anonymousMebibytes();
  });
}

/** @returns {Promise<Record<string, number> | { wrong: string }>} */
export async function measureLightness(environment, { rounds, tasks }) {
  const worker = celeriac.find(({ id }) => id === 'celeriac');
  const prefork = celeriac.find(({ id }) => id === 'celeriac-prefork');
  const loop = baseline.find(({ id }) => id === 'baseline');
  const imports = { importMs: [], clientImportMs: [] };
  try {
    for (let round = 0; round < Math.max(3, rounds); round += 1) {
      imports.importMs.push(await importMs('celeriac'));
      imports.clientImportMs.push(await importMs('ioredis'));
    }
    await environment.server.flush();
    // They are idle, so they can run concurrently.
    const [idleMebibytes, loopMebibytes, childMebibytes] = await Promise.all([
      idle(worker, environment),
      idle(loop, environment),
      idle(prefork, environment, (tree) => median(tree.childrenMebibytes())),
    ]);
    return {
      importMs: median(imports.importMs),
      clientImportMs: median(imports.clientImportMs),
      ...{ idleMebibytes, loopMebibytes, childMebibytes },
      restedMebibytes: await afterWork(worker, environment, tasks),
      restedLoopMebibytes: await afterWork(loop, environment, tasks),
    };
  } catch (error) {
    return { wrong: error.message };
  }
}
