#!/usr/bin/env node
/**
 * Usage: npm run soak -- [--pool prefork] [--tasks 200000]
 *        npm run soak -- --churn 1000 [--together 10] [--calls 10000]
 *        npm run soak -- --cluster 50
 *        npm run soak -- --probes
 *        npm run soak -- --limits 1000000
 *        npm run soak -- --api
 *        npm run soak -- --backlog
 *        npm run soak -- --model 300 [--seed 7]
 *        npm run soak -- --why 10000
 *        npm run soak -- --rows 1000000
 *
 * Checks that take too long, or need too many workers, for the test suites. By default, checks a worker's memory
 * growth. Exit codes: 0 passed, 1 failed.
 */
import { parseArgs } from 'node:util';
import { build } from '../bootstrap/build.mjs';
import { explain, log } from '../bootstrap/log.mjs';
import { startServer } from '../bench/server.mjs';

const { values } = parseArgs({
  options: {
    pool: { type: 'string', default: 'prefork' },
    tasks: { type: 'string', default: '200000' },
    churn: { type: 'string' },
    together: { type: 'string', default: '10' },
    calls: { type: 'string', default: '10000' },
    cluster: { type: 'string' },
    probes: { type: 'boolean' },
    backlog: { type: 'boolean' },
    api: { type: 'boolean' },
    limits: { type: 'string' },
    model: { type: 'string' },
    seed: { type: 'string', default: String(Date.now() % 1_000_000) },
    rows: { type: 'string' },
    why: { type: 'string' },
  },
});

await build({ log });
const server = await startServer(log);
let isWell = false;
try {
  isWell = await run();
} catch (error) {
  log.step('soak', explain(error));
}
await server.stop();
// Exits explicitly, because a failed check may leave processes or connections open.
process.exit(isWell ? 0 : 1);

/** @returns {Promise<boolean>} whether the check passed */
async function run() {
  if (values.churn !== undefined) {
    const { churn } = await import('./churn.mjs');
    return churn({
      server,
      log,
      deaths: Number(values.churn),
      together: Number(values.together),
      calls: Number(values.calls),
    });
  }
  if (values.cluster !== undefined) {
    const { measureCluster } = await import('./cluster.mjs');
    return measureCluster({ server, log, size: Number(values.cluster) });
  }
  if (values.probes) {
    const { measureProbes } = await import('./probes.mjs');
    return measureProbes({ server, log });
  }
  if (values.backlog) {
    const { soakBacklogs } = await import('./backlog/main.mjs');
    return soakBacklogs({ server, log });
  }
  if (values.api) {
    const { measureApi } = await import('./api.mjs');
    return measureApi({ server, log });
  }
  if (values.limits !== undefined) {
    const { measureLimits } = await import('./limits.mjs');
    return measureLimits({ server, log, waiting: Number(values.limits) });
  }
  if (values.model !== undefined) {
    const { soakModel } = await import('./model.mjs');
    return soakModel({ server, log, scenarios: Number(values.model), seed: Number(values.seed) });
  }
  if (values.why !== undefined) {
    const { measureWhy } = await import('./why.mjs');
    return measureWhy({ server, log, waiting: Number(values.why) });
  }
  if (values.rows !== undefined) {
    const { soakRows } = await import('./rows.mjs');
    return soakRows({ server, log, rows: Number(values.rows) });
  }
  const { soakMemory } = await import('./memory.mjs');
  return soakMemory({ server, log, pool: values.pool, tasks: Number(values.tasks) });
}
