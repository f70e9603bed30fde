/**
 * Loops that send only the Redis commands that the protocol requires: as plain pipelines, as batch scripts, and from
 * two processes with one task each.
 */
import { join } from 'node:path';
import { workers } from '../places.mjs';

const loop = (id, label, file, pace = 1) => ({
  id,
  label,
  workload: 'celery',
  pace,
  resultsAreReal: false,
  command: ({ server }) => ({
    file: process.execPath,
    args: [join(workers, file), server.host, String(server.port), '100'],
    cwd: workers,
  }),
});

export const baseline = [
  loop('baseline', 'baseline, plain commands, 100 in flight', 'baseline-plain.mjs'),
  loop('baseline-lua', 'baseline, scripts of 100', 'baseline-lua.mjs'),
  loop('baseline-pair', 'baseline, 2 processes with one task each', 'baseline-pair.mjs', 0.5),
];
