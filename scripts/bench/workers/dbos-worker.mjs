/** The benchmark's jobs as DBOS workflows. Arguments: path of the package, database URL, queue, concurrency. */
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';

const [dbosPackage, systemDatabaseUrl, queue, concurrency] = process.argv.slice(2);
const { DBOS } = createRequire(import.meta.url)(dbosPackage);

const addJob = DBOS.registerWorkflow(async (x, y) => x + y, { name: 'bench.add_job' });

DBOS.registerWorkflow(
  async (x, y) => {
    for (let step = 0; step < 5; step += 1) await DBOS.runStep(async () => step, { name: `step ${step}` });
    return x + y;
  },
  { name: 'bench.add_in_steps' },
);

DBOS.registerWorkflow(
  async (x, y) => {
    for (let step = 0; step < 5; step += 1) await DBOS.runStep(() => sleep(1, step), { name: `step ${step}` });
    return x + y;
  },
  { name: 'bench.add_in_waiting_steps' },
);

/** The children bypass the queue. A waiting parent keeps its slot, so queued children would never get one. */
DBOS.registerWorkflow(
  async (x, y) => {
    const children = [];
    for (const child of [0, 1, 2]) children.push(await DBOS.startWorkflow(addJob)(x, child * y));
    const [a, b, c] = await Promise.all(children.map((child) => child.getResult()));
    return (a + b + c) / 3;
  },
  { name: 'bench.add_in_children' },
);

// Twice the default pool. With 50 connections, it was no faster on two cores.
DBOS.setConfig({ name: 'bench', systemDatabaseUrl, systemDatabasePoolSize: 20 });
await DBOS.launch();
// The default interval of a second would allow only `concurrency` workflows a second.
await DBOS.registerQueue(queue, { workerConcurrency: Number(concurrency), minPollingIntervalMs: 10 });
