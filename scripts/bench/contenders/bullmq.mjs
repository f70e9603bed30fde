/** BullMQ at concurrency 100, in its own protocol. */
import { join } from 'node:path';
import manifest from '../../../package.json' with { type: 'json' };
import { workers } from '../places.mjs';
import { TRACE_GC } from '../process-tree.mjs';
import { QUEUE } from '../workloads/bullmq.mjs';

const withConcurrency = (concurrency) => ({
  id: 'bullmq',
  label: `BullMQ ${manifest.devDependencies.bullmq} -c ${concurrency}`,
  workload: 'bullmq',
  pace: 1,
  resultsAreReal: true,
  command: ({ server }) => ({
    file: process.execPath,
    args: [TRACE_GC, join(workers, 'bullmq-worker.mjs'), server.host, String(server.port), QUEUE, String(concurrency)],
    cwd: workers,
  }),
  withConcurrency,
});

export const bullmq = withConcurrency(100);
