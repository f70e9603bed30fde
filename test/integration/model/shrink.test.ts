/** The shrinker of the model-based test, with a made-up fault instead of real workers. */
import { expect, test } from '@jest/globals';
import { shrink } from './shrink.ts';
import { scenarioOf, type Scenario } from './steps.ts';

const sample = await scenarioOf(1);
const failing: Scenario = { ...sample, setup: { ...sample.setup, workers: 2, isFair: true } };
const needed = failing.steps.filter((_, i) => i === 3 || i === 17);

async function retry(candidate: Scenario): Promise<Scenario | null> {
  return candidate.setup.workers === 2 && needed.every((step) => candidate.steps.includes(step)) ? candidate : null;
}

test('minimizing a failing random scenario keeps only the steps and options that reproduce the failure', async () => {
  const { steps, setup } = await shrink(failing, retry, () => false);
  expect(steps).toEqual(needed);
  expect(setup).toMatchObject({ workers: 2, isFair: false, replies: 'prompt' });
});

test('minimizing a failing random scenario returns it unchanged once the time budget is used up', async () => {
  expect(await shrink(failing, retry, () => true)).toBe(failing);
});
