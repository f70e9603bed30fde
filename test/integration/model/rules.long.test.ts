/** Scenarios for those rules of the model that the chosen seeds of model.long.test.ts seldom reach. */
import { expect, test } from '@jest/globals';
import { startServer } from '../../support/redis.ts';
import { AMPLE_SLOTS, type Kind } from './model.ts';
import { play } from './play.ts';
import type { Scenario, Step } from './steps.ts';

const plain: Kind = {
  limit: 'none',
  hasRate: false,
  rateLimit: 'none',
  unique: 'none',
  until: 'done',
  acksLate: true,
  isJob: false,
};
const setup = { workers: 1, slots: AMPLE_SLOTS, prefetchMultiplier: 4, isFair: false, hasDeadLetters: false, seed: 1 };

function step(action: Step['do'], number: number, ending: Step['ending'] = 'succeed'): Step {
  return { do: action, number, ending, key: 'a', queue: 'celery', timing: 'now', flag: false };
}

// A step's number decides the priority of a call, and whether a debounced one is due.
const [low, urgent, debounce] = [step('send', 0), step('send', 2), step('debounce', 1)];
const [end, retry] = [step('end', 0), step('end', 0, 'retry')];
const debounced = [debounce, debounce, urgent, debounce, retry, end, urgent, debounce];

test.each<[string, Partial<Kind>, Step[]]>([
  ['priorities under a limit', { limit: 'one' }, [low, low, low, urgent, end, urgent, retry, step('kill', 0)]],
  ["debounced calls with 'skip'", { unique: 'skip' }, debounced],
  ["debounced calls with 'join'", { unique: 'join' }, debounced],
  ["debounced calls with until: 'started' and a limit", { unique: 'join', until: 'started', limit: 'one' }, debounced],
])(
  'real workers behave as the model predicts for %s',
  async (_, kind, steps) => {
    const scenario: Scenario = { setup: { ...setup, replies: 'delayed', kinds: [{ ...plain, ...kind }] }, steps };
    expect((await play(`${(await startServer()).url}/1`, scenario, 30_000))?.report).toBeUndefined();
  },
  600_000,
);
