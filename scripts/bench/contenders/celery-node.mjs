/** celery-node does less work than Celery: it holds no messages, checks for no stored result and has no remote control. */
import { join } from 'node:path';
import manifest from '../../../package.json' with { type: 'json' };
import { workers } from '../places.mjs';

export const celeryNode = {
  id: 'celery-node',
  label: `celery-node ${manifest.devDependencies['celery-node']}`,
  workload: 'celery',
  pace: 1,
  resultsAreReal: true,
  command: ({ server }) => ({
    file: process.execPath,
    args: [join(workers, 'celery-node-worker.mjs')],
    cwd: workers,
    env: { CELERY_BROKER_URL: server.brokerUrl, CELERY_RESULT_BACKEND: server.backendUrl },
  }),
};
