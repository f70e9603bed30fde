/**
 * Sends job operations in random order while workers and managers are stopped and replaced. A normal run uses a few
 * seeds; set JOB_SEEDS=1..500 for more. A failure reports its seed.
 */
import { beforeAll, test } from '@jest/globals';
import { playLives } from '../../support/job-life.ts';
import { JobWorld } from '../../support/job-world.ts';

const [first = 1, last = first] = (process.env.JOB_SEEDS ?? '1..4').split('..').map(Number);
const seeds = Array.from({ length: last - first + 1 }, (_, i) => first + i);

let world: JobWorld;

beforeAll(async () => {
  world = await JobWorld.start();
});

test.each(seeds)(
  'under random operations and restarts, each job ends as requested and its follow-up runs once (seed %i)',
  async (seed) => {
    await playLives(world, seed);
  },
);
