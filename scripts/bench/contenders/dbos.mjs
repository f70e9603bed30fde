/** DBOS at concurrency 100, on PostgreSQL. It runs only with --kind jobs. */
import { join } from 'node:path';
import { DBOS_VERSION, dbosPackage, prepareDbos, withPostgresql } from '../dbos.mjs';
import { workers } from '../places.mjs';
import { QUEUE } from '../workloads/dbos.mjs';

const CONCURRENCY = 100;

export const dbos = {
  id: 'dbos',
  label: `DBOS ${DBOS_VERSION} -c ${CONCURRENCY}`,
  workload: 'dbos',
  pace: 0.25,
  resultsAreReal: true,
  build: prepareDbos,
  withServer: withPostgresql,
  command: ({ server }) => ({
    file: process.execPath,
    args: [join(workers, 'dbos-worker.mjs'), dbosPackage, server.databaseUrl, QUEUE, String(CONCURRENCY)],
    cwd: workers,
  }),
};
