/** Measures jobs that do nothing, with and without steps, beside BullMQ's. */
import { drain, withWorker } from '../turn.mjs';

export const JOBS = { id: 'jobs', label: 'jobs with and without steps, beside BullMQ' };
export const STEPS = 5;

/** BullMQ has no steps, so its job stores its position with `updateData`. `share` scales the backlog. */
export const jobKinds = [
  { id: 'job', label: 'job', share: 0.5, kind: { task: 'bench.add_job' }, isJob: true },
  {
    id: 'steps',
    label: `job with ${STEPS} steps`,
    share: 0.2,
    kind: { task: 'bench.add_in_steps', steps: STEPS },
    isJob: true,
  },
];

export const COMPARED = ['celeriac', 'previous', 'bullmq'];

/** Returns one entry, which can take turns like a contender, for each of `kinds` and each contender that has it. */
export function entriesOf(kinds, contenders) {
  return kinds.flatMap((kind) =>
    contenders
      .filter(({ id }) => COMPARED.includes(id))
      .map((contender) => ({
        ...kind,
        id: `${contender.id}:${kind.id}`,
        label: `${kind.label}, ${contender.label}`,
        contender: kind.isJob && contender.workload === 'celery' ? { ...contender, workload: 'jobs' } : contender,
      })),
  );
}

/** Drains a backlog of the entry's kind to warm up, and one of `count` tasks for the measurement. */
export function drainEntry({ contender, kind }, environment, { warmUp, count }) {
  return withWorker(contender, environment, async ({ workload, tree }) => {
    const backlog = { server: environment.server, workload, tree, kind: () => kind };
    await drain({ ...backlog, count: warmUp });
    const drained = await drain({ ...backlog, count });
    return { ...drained, wrong: await workload.verify(count, contender) };
  });
}

export function takeJobsTurn(entry, environment, { tasks }) {
  const count = Math.ceil(tasks * entry.share);
  return drainEntry(entry, environment, { warmUp: Math.ceil(count / 4), count });
}
