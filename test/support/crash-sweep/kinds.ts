/** The kinds of call that the crash sweep covers. tasks.ts defines their tasks. */
import { chain, chord, type Celeriac, type JobManager } from '../../../src/index.ts';
import { approval, oneStep, plain } from './tasks.ts';

export interface Kind {
  send(app: Celeriac, id: string): Promise<unknown>;
  /** The side effects, each of which must happen once. */
  readonly effects: readonly string[];
  /** The effects of follow-up tasks. A task that dies between their send and its ack sends them again. */
  readonly followUps?: readonly string[];
  /** The step that fails the job. It runs again if the worker dies before the ack. */
  readonly failingStep?: string;
  /** The number of further jobs, whose ids are the call's id with `-1`, `-2` and so on. */
  readonly parts?: number;
  /** If true, an equal call has completed under the id before. */
  readonly reusesId?: boolean;
  /** Acts as the user, whenever the workers are idle. Resolves to the id that goes on, or to null if it is too early. */
  readonly act?: (manager: JobManager, id: string) => Promise<string | null>;
  /** If true, the user does not act between the crash and the recovery, so the old message finds a waiting job. */
  readonly actsAfterRecovery?: boolean;
}

const call = (name: string, effects = ['pay', 'ship']): Kind => ({
  send: (app, taskId) => app.sendTask(name, { taskId }),
  effects,
});

async function approve(manager: JobManager, id: string): Promise<string | null> {
  if ((await manager.findJob(id))?.waiting?.steps[0]?.name !== 'approval') return null;
  await manager.sendToJob(id, 'approval', true);
  return id;
}

async function resume(manager: JobManager, id: string): Promise<string | null> {
  return (await manager.findJob(id))?.status === 'paused' ? manager.resumeJob(id) : null;
}

export const WITH_REPLACEMENT: Readonly<Record<string, Kind>> = {
  'a job that is replaced by its own task': call('replaced by itself'),
  'a job in a chain that is replaced by its own task': {
    send: (app, id) =>
      chain(app.signature('replaced by itself').set({ taskId: `${id}-1` }), oneStep(app, 'mail', id)).applyAsync(),
    effects: ['pay', 'ship', 'mail'],
    followUps: ['mail'],
    parts: 1,
  },
  'a job that is replaced by another job': call('replaced by a job'),
  'a job that is replaced by a job that waits': {
    ...call('replaced by a waiting job', ['pay', 'ask', 'ship']),
    act: approve,
    actsAfterRecovery: true,
  },
  'a job that is replaced by a plain task': call('replaced by a plain task', ['pay', 'plain']),
  'a job that is replaced by a chain': {
    ...call('replaced by a chain', ['pay', 'pack', 'ship']),
    followUps: ['ship'],
    parts: 1,
  },
  'a job that is replaced by a chord': {
    ...call('replaced by a chord', ['pay', 'pack', 'label', 'ship']),
    followUps: ['ship'],
    parts: 2,
  },
};

export const WITHOUT_REPLACEMENT: Readonly<Record<string, Kind>> = {
  'a job with two steps': call('steps'),
  'a job with a reused id': { ...call('steps'), reusesId: true },
  'a failing job with an errback': {
    send: (app, taskId) => app.signature('fails').set({ taskId }).onError(plain(app)).applyAsync(),
    effects: ['pay', 'decline', 'plain'],
    followUps: ['plain'],
    failingStep: 'decline',
  },
  'a job that retries': call('retries'),
  'a job that retries a step': call('retries a step', ['pay', 'timeout', 'reserve', 'ship']),
  'a job that sleeps': call('sleeps'),
  'a job that snoozes': call('snoozes'),
  'a job that waits for a value': { ...call('waits'), act: approve },
  'a job that calls a child': call('calls', ['pay', 'pack', 'ship']),
  'a job that is suspended for its child': call('calls with a resource', ['pay', 'pack', 'ship']),
  'a job that is paused and resumed': { ...call('is paused'), act: resume },
  'a chain of jobs': {
    send: (app, id) => chain(oneStep(app, 'pay', `${id}-1`), oneStep(app, 'ship', id)).applyAsync(),
    effects: ['pay', 'ship'],
    followUps: ['ship'],
    parts: 1,
  },
  'a chain whose second job waits': {
    send: (app, id) => chain(oneStep(app, 'pay', `${id}-1`), approval(app).set({ taskId: id })).applyAsync(),
    effects: ['pay', 'ask', 'ship'],
    parts: 1,
    act: approve,
    actsAfterRecovery: true,
  },
  'a chord of jobs': {
    send: (app, id) =>
      chord([oneStep(app, 'pay', `${id}-1`), oneStep(app, 'pack', `${id}-2`)], oneStep(app, 'ship', id)).applyAsync(),
    effects: ['pay', 'pack', 'ship'],
    followUps: ['ship'],
    parts: 2,
  },
};
