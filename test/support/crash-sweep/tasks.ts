/** The tasks of the crash sweep. They report each side effect, so that the sweep can count how often it has happened. */
import { once } from 'node:events';
import { chain, chord, type Celeriac, type Signature, type TaskContext } from '../../../src/index.ts';

export const FIRST_QUEUE = 'celery';
/** The victim never consumes this queue. An ordinary task is acknowledged early, so a crash may lose it. */
export const PLAIN_QUEUE = 'plain';
/** Each follow-up has a queue of its own, so that the sweep decides when it starts. They are in the order of their use. */
export const QUEUES = [FIRST_QUEUE, 'retry', 'approval', 'pack', 'label', 'ship', 'mail', PLAIN_QUEUE];
export const RESULT = 'done';
const DELAY_SECONDS = 0.1;
/** A much shorter wait would end before the job is suspended. */
const WAIT_SECONDS = 0.5;

/** Connects the tasks of one worker to the test. */
export interface Probe {
  /** Records a side effect, and returns a unique text for the step's outcome. */
  effect(name: string): string;
  hasHappened(name: string): boolean;
  /** Wraps a call of `task.replace` by another task or a canvas. */
  replacing(by: 'task' | 'canvas', replace: () => Promise<unknown>): Promise<unknown>;
  /** Pauses the job as a user would, unless that has been done before. */
  pauseOnce(id: string): Promise<void>;
}

/** Returns the signature of a job with one step. */
export function oneStep(app: Celeriac, name: string, taskId?: string): Signature {
  const queue = QUEUES.includes(name) ? name : FIRST_QUEUE;
  return app.signature('one step', { args: [name] }).set({ immutable: true, queue, ...(taskId && { taskId }) });
}

export const approval = (app: Celeriac): Signature =>
  app.signature('approval').set({ immutable: true, queue: 'approval' });

export const plain = (app: Celeriac): Signature => app.signature('plain').set({ immutable: true, queue: PLAIN_QUEUE });

export const effect = (app: Celeriac, name: string): Signature =>
  app.signature('effect', { args: [name] }).set({ immutable: true, queue: name });

export function defineTasks(app: Celeriac, probe: Probe): void {
  const options = { bind: true, job: true } as const;
  const step = (task: TaskContext, name: string) => task.step(name, () => probe.effect(name));
  const payAndShip = (name: string, between: (task: TaskContext) => unknown): void =>
    void app.task(name, options, async (task) => {
      await step(task, 'pay');
      await between(task);
      await step(task, 'ship');
      return RESULT;
    });
  const payAndReplace = (name: string, by: 'task' | 'canvas', next: (id: string) => Signature): void =>
    void app.task(name, options, async (task) => {
      await step(task, 'pay');
      return probe.replacing(by, () => task.replace(next(task.request.id)));
    });
  const expectValue = (actual: unknown, expected: unknown): void => {
    if (actual !== expected) throw new Error(`got ${String(actual)} instead of ${String(expected)}`);
  };

  app.task('plain', () => {
    probe.effect('plain');
    return RESULT;
  });
  app.task('effect', (name: string) => probe.effect(name));
  app.task('early', { bind: true }, async (task, run: string) => {
    probe.effect(task.request.retries === 0 ? 'pay' : 'pay again');
    if (run === 'hangs') await once(task.signal, 'abort');
    if (run === 'retries' && task.request.retries === 0) task.retry({ countdown: 0, queue: 'retry' });
    if (run === 'is replaced') await task.replace(effect(app, 'pack'));
  });
  app.task('one step', options, async (task, name: string) => {
    await step(task, name);
    return RESULT;
  });
  app.task('approval', options, async (task) => {
    await step(task, 'ask');
    await task.waitFor('approval');
    await step(task, 'ship');
    return RESULT;
  });

  payAndShip('steps', () => undefined);
  payAndShip('fails', (task) =>
    task.step('decline', () => {
      throw new Error(probe.effect('decline'));
    }),
  );
  payAndShip(
    'retries',
    (task) => task.request.retries === 0 && task.retry({ countdown: DELAY_SECONDS, queue: 'retry' }),
  );
  payAndShip('retries a step', (task) => {
    const attempt = (): string => {
      if (probe.hasHappened('timeout')) return probe.effect('reserve');
      throw new Error(probe.effect('timeout'));
    };
    return task.step('reserve', attempt, { maxRetries: 3, defaultRetryDelay: WAIT_SECONDS });
  });
  payAndShip('sleeps', (task) => task.sleep('delay', WAIT_SECONDS));
  payAndShip('snoozes', (task) => task.request.eta === null && task.snooze(DELAY_SECONDS));
  payAndShip('waits', async (task) => expectValue(await task.waitFor('approval'), true));
  payAndShip('calls', async (task) => expectValue(await task.call('child', oneStep(app, 'pack')), RESULT));
  // A run with a resource does not lend the worker's only slot.
  payAndShip('calls with a resource', async (task) => {
    await task.resource({ open: () => null });
    expectValue(await task.call('child', oneStep(app, 'pack')), RESULT);
  });
  payAndShip('is paused', (task) => task.step('pause', () => probe.pauseOnce(task.request.id)));

  app.task('replaced by itself', options, async (task, name: string = 'pay') => {
    await step(task, name);
    return name === 'pay' ? task.replace(app.signature(task.name, { args: ['ship'] }).set({ queue: 'ship' })) : RESULT;
  });
  payAndReplace('replaced by a job', 'task', () => oneStep(app, 'ship'));
  payAndReplace('replaced by a waiting job', 'task', () => approval(app));
  payAndReplace('replaced by a plain task', 'task', () => plain(app));
  payAndReplace('replaced by a chain', 'canvas', (id) => chain(oneStep(app, 'pack', `${id}-1`), oneStep(app, 'ship')));
  payAndReplace('replaced by a chord', 'canvas', (id) =>
    chord([oneStep(app, 'pack', `${id}-1`), oneStep(app, 'label', `${id}-2`)], oneStep(app, 'ship')),
  );
}
