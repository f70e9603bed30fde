/** Measures jobs that do nothing, alone, with steps and with children, beside BullMQ's and DBOS's workflows. */
import { drain, withWorker } from '../turn.mjs';

export const JOBS = { id: 'jobs', label: 'jobs, also with steps and with children, beside BullMQ and DBOS' };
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

/** Each step waits for a timer of 1 ms, as it would for I/O. --latency omits this kind. */
const withWaitingSteps = {
  id: 'waiting-steps',
  label: `job with ${STEPS} steps that wait`,
  share: 0.2,
  kind: { task: 'bench.add_in_waiting_steps', steps: STEPS },
  isJob: true,
};

/** Each child is a job too, and the parent's result is the mean of theirs. --latency omits this kind. */
const withChildren = {
  id: 'children',
  label: 'job with 3 children',
  share: 0.05,
  kind: { task: 'bench.add_in_children', children: 3 },
  isJob: true,
};

export const COMPARED = ['celeriac', 'previous', 'bullmq', 'dbos'];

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

export const jobEntriesOf = (contenders) => entriesOf([...jobKinds, withWaitingSteps, withChildren], contenders);

/** Drains a backlog of the entry's kind to warm up, and one of `count` tasks for the measurement. */
export function drainEntry({ contender, kind }, environment, { warmUp, count, stallMs }) {
  return withWorker(contender, environment, async ({ workload, tree }) => {
    const backlog = { server: environment.server, workload, tree, stallMs, kind: () => kind };
    await drain({ ...backlog, count: warmUp });
    const drained = await drain({ ...backlog, count });
    return { ...drained, wrong: await workload.verify(count, contender) };
  });
}

export function takeJobsTurn(entry, environment, { tasks }) {
  const { pace, withServer = (use) => use(environment.server) } = entry.contender;
  const count = Math.ceil(tasks * entry.share * pace);
  return withServer(async (server) => ({
    ...(await drainEntry(entry, { ...environment, server }, { warmUp: Math.ceil(count / 4), count })),
    persistence: server.persistence,
  }));
}
