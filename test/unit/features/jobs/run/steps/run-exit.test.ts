/** The table that decides how a run with steps ends. */
import { expect, test } from '@jest/globals';
import { exitOf } from '../../../../../../src/features/jobs/run/steps/run-exit.ts';
import { Ignore, Pause, Reject, Retry, suspensionFor } from '../../../../../../src/tasks/outcome/predicates.ts';

const plan = { retries: 0, countdownSeconds: 1, eta: null, args: null, kwargs: null, options: {} };
const waits = { steps: [], calls: [], values: [], untilMs: null, idleMs: 100 };
const ERRORS = {
  error: new Error('refused'),
  retry: new Retry({ ...plan, retries: 1 }, 'in 1s'),
  snooze: new Retry({ ...plan, snooze: {} }, 'in 1s'),
  suspension: suspensionFor(waits, 0),
  pause: new Pause(),
  requeue: new Reject('busy', { requeue: true }),
  ignore: new Ignore(),
  none: undefined,
};
type Name = keyof typeof ERRORS;

test.each<[thrown: Name, interruption: Name, error: Name, forgets: string]>([
  ['error', 'none', 'error', 'all'],
  ['retry', 'retry', 'retry', 'all'],
  ['snooze', 'snooze', 'snooze', 'functions'],
  ['requeue', 'none', 'requeue', 'functions'],
  ['pause', 'pause', 'pause', 'unhandled'],
  ['suspension', 'suspension', 'suspension', 'nothing'],
  ['error', 'suspension', 'suspension', 'nothing'],
  ['retry', 'suspension', 'suspension', 'nothing'],
  ['suspension', 'pause', 'pause', 'unhandled'],
  ['retry', 'pause', 'pause', 'unhandled'],
  ['ignore', 'pause', 'ignore', 'all'],
])(
  '%s, thrown after the interruption %s, ends the run with %s and forgets %s',
  (thrown, interruption, error, forgets) => {
    const end = { thrown: ERRORS[thrown], interruption: ERRORS[interruption], hasSteps: true, isStopped: false };
    expect(exitOf(end).error).toBe(ERRORS[error]);
    expect(exitOf(end).forgets).toBe(forgets);
    expect(exitOf({ ...end, isStopped: true }).forgets).toBe('nothing');
  },
);
