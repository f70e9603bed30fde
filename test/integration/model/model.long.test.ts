/**
 * Model-based test. Runs random sequences of sends, debounces, revokes, expiries, retries, replacements, reruns, time
 * limits, pauses, purges, restarts, kills, outages, lost writes and takeovers by Python. The tasks have any mix of options and use two
 * queues, and Redis' replies are delayed and dropped. After each step, the real workers must settle in a state that the
 * model (model.ts) allows: the same runs in the same order, the same outcomes for callers and chords, and the correct
 * answer from `why`. At the end Redis must be clean. A failing scenario is shrunk.
 * `npm run soak` sets CELERIAC_TEST_MODEL_RUNS and CELERIAC_TEST_MODEL_SEED. Each scenario has its own seed, counted up
 * from that one, and a failure reports the seed that reproduces it. CELERIAC_TEST_MODEL_SHRINK_SECONDS limits the time
 * for shrinking, which is faster with a lower CELERIAC_TEST_MODEL_PATIENCE_SECONDS.
 */
import { expect, test } from '@jest/globals';
import { startServer } from '../../support/redis.ts';
import { isReleaseRun } from '../../support/release-run.ts';
import { together } from '../../support/together.ts';
import { play, type Failure } from './play.ts';
import { shrink } from './shrink.ts';
import { scenarioOf, type Scenario } from './steps.ts';

const { CELERIAC_TEST_MODEL_RUNS: runs, CELERIAC_TEST_MODEL_SEED: firstSeed } = process.env;
/**
 * These reach order, replace, rerun, debounce, tokens, time limits, kills, Python, two workers, dropped replies, sends
 * after a revoke, and outages with early and late acknowledgement. Only a release runs them all.
 */
const CHOSEN_SEEDS = [8, 23, 33, 120, 225, 254].slice(0, isReleaseRun ? undefined : 3);
const SEEDS =
  firstSeed === undefined ? CHOSEN_SEEDS : Array.from({ length: Number(runs ?? 1) }, (_, i) => Number(firstSeed) + i);
/** Longer than the slowest check for a waiting task. */
const TIMEOUT_MS = Number(process.env['CELERIAC_TEST_MODEL_PATIENCE_SECONDS'] ?? 30) * 1000;
const SHRINK_MS = Number(process.env['CELERIAC_TEST_MODEL_SHRINK_SECONDS'] ?? 300) * 1000;

/** A scenario mostly waits for leases, so five run side by side. A release and a soak have more, and play one at a time. */
const scenarioTest: Pick<typeof test.concurrent, 'each'> =
  firstSeed === undefined && !isReleaseRun ? test.concurrent : test;

/** An outage freezes the whole server, so each scenario has its own. */
const newDatabase = async (): Promise<string> => `${(await startServer()).url}/1`;

scenarioTest.each(SEEDS)(
  'real workers behave as the model predicts in the random scenario of seed %d',
  together(async (seed: number) => {
    const url = await newDatabase();
    const failure = await play(url, await scenarioOf(seed), TIMEOUT_MS);
    if (failure !== null) throw new Error(await explain(url, failure, seed));
    expect(failure).toBeNull();
  }),
  SHRINK_MS + 600_000,
);

scenarioTest.each([false, true])(
  'real workers behave as the model predicts when Redis loses the ends of calls with a key and a permit (acksLate: %s)',
  together(async (acksLate: boolean) => {
    const { setup, steps } = await scenarioOf(8);
    const kind = { hasRate: false, rateLimit: 'none', until: 'done', isJob: false, acksLate } as const;
    const send = { ...steps[0], do: 'send', number: 0, key: 'a', timing: 'now', flag: false, incident: undefined };
    const lose = { ...send, incident: 'lose writes' };
    const scenario = {
      setup: { ...setup, kinds: [{ ...kind, limit: 'ordered', unique: 'skip' }], slots: 50, isFair: false },
      steps: [send, { ...send, key: 'b' }, lose, send, { ...send, key: 'b' }, lose, send],
    } as Scenario;
    expect((await play(await newDatabase(), scenario, TIMEOUT_MS))?.report).toBeUndefined();
  }),
  600_000,
);

async function explain(url: string, first: Failure, seed: number): Promise<string> {
  const deadline = Date.now() + SHRINK_MS;
  let smallest = first;
  const retry = async (candidate: Scenario): Promise<Scenario | null> => {
    const failure = await play(url, candidate, TIMEOUT_MS);
    if (failure?.kind !== first.kind) return null;
    smallest = failure;
    return failure.scenario;
  };
  await shrink(first.scenario, retry, () => Date.now() > deadline);
  const sizes = `${first.scenario.steps.length} steps to ${smallest.scenario.steps.length}`;
  return `${smallest.report}\nShrunk from ${sizes}. To repeat it: npm run soak -- --model 1 --seed ${seed}`;
}
