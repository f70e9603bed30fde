/** Uniform traffic: every task is `add(x, y)`, or a variant of it from scenarios/kinds.mjs. */
import { envelope, firstArgument } from '../workloads/envelope.mjs';

/**
 * The tasks that a workload sends, by their index in a batch.
 * @typedef {object} Traffic
 * @property {string} id
 * @property {string} label
 * @property {(batch: number, index: number, kind?: object) => string} envelope the task as a Celery message
 * @property {(index: number) => { name: string, data: object }} job the same task as a BullMQ job
 * @property {(index: number) => unknown} expectedResult
 */

/** @type {Traffic} */
export const add = {
  id: 'add',
  label: 'add(x, y)',
  envelope,
  job: (index) => ({ name: 'add', data: { x: firstArgument(index), y: 1 } }),
  expectedResult: (index) => firstArgument(index) + 1,
};
