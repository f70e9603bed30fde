/**
 * All contenders, in the order of the table. A contender is a plain object:
 * - `id` and `label`
 * - `workload`: the client that fills its queue and checks its results
 * - `pace`: its share of the backlog
 * - `resultsAreReal`: whether its results are compared with the expected values
 * - `needsPython`, and `build()` if it must be built first
 * - `command()`: returns the command that starts its worker
 * - `withConcurrency(n)`, if --latency measures it: returns the same contender with n slots
 * - `withServer(use)`, if it needs another server than Redis: runs `use` with that server
 */
import { bullmq } from './bullmq.mjs';
import { celeriac, previous } from './celeriac.mjs';
import { celery } from './celery.mjs';
import { celeryNode } from './celery-node.mjs';
import { dbos } from './dbos.mjs';
import { baseline } from './baseline.mjs';

export const contenders = [...celeriac, ...previous, ...celery, celeryNode, bullmq, dbos, ...baseline];
