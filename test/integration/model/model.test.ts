/**
 * Random sequences of sends, debounces, revokes, expiries, retries, pauses, purges, restarts and kills, over tasks with any mix of
 * options. After each action real workers must come to rest in a state that the model (model.ts) allows: the same runs, the
 * same outcomes for callers and chords, and the right answer of `why`. At the end Redis must be clean.
 *
 * `npm run soak` sets CELERIAC_TEST_MODEL_RUNS and CELERIAC_TEST_MODEL_SEED. Set them to repeat a failure.
 */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import fc from 'fast-check';
import { killLeftovers } from '../../support/processes.ts';
import { testRedis, type TestRedis } from '../../support/redis.ts';
import { until } from '../../support/until.ts';
import { differences, type Sights } from './compare.ts';
import { isInWorker, newModel, type Action, type Call, type Model, type Setup } from './model.ts';
import { statesAfter } from './states.ts';
import { actionOf, closingAction, scenario, type Step } from './steps.ts';
import { World } from './world.ts';

// The scenarios of this seed reach two workers, full slots, turns, both rates and `until: 'started'`.
const numRuns = Number(process.env['CELERIAC_TEST_MODEL_RUNS'] ?? 5);
const seed = Number(process.env['CELERIAC_TEST_MODEL_SEED'] ?? 1016);
/** Longer than the slowest look of a waiting task, shorter than a lease. */
const PATIENCE_MS = 30_000;

/** Keys that may outlast all tasks and workers. Each expires, or has a bounded size (docs/reference/redis-keys.md). */
const LASTING = [
  /^(_kombu\.|celery-task(set)?-meta-|job:|checkpoint:|unacked_mutex$)|\.reply\.celery\.pidbox$/u,
  /^celeriac:(answers|chord|debounce|history|jobs?|rate|revoke-search|tasks|tasks-asked|unique|workers):/u,
  /^celeriac:(expiry|failed|failed-index|limits|quarantine|revoke-(checks|log)|revoked(-messages|-stamps)?)$/u,
];
/** Keys of a running worker. */
const OF_WORKER = /^celeriac:(members$|member:|consumers:|slot-owners$|asker:)/u;

type States = readonly [Model, ...Model[]];

let server: TestRedis;
let url: string;

beforeAll(async () => {
  server = await testRedis();
  url = server.freshDb();
});
afterAll(async () => {
  await killLeftovers();
  await server.stop();
});

test(
  `real workers do what the model does, in ${numRuns} scenarios of seed ${seed}`,
  async () => {
    const property = fc.asyncProperty(scenario, ({ setup, steps }) => play(setup, steps));
    // Each failing try waits for PATIENCE_MS, so shrinking would take hours. The error lists the actions instead.
    const { errorInstance, numRuns: played } = await fc.check(property, {
      numRuns,
      seed,
      plugins: [fc.unbiased()],
      endOnFailure: true,
    });
    if (errorInstance instanceof Error) throw errorInstance;
    expect(played).toBe(numRuns);
  },
  numRuns * 300_000,
);

async function play(setup: Setup, steps: readonly Step[]): Promise<void> {
  const world = new World(url, setup);
  const history: Action[] = [];
  // Several states may fit what was seen. They agree on what runs, so the first one decides which steps apply.
  let states: States = [newModel(setup)];
  const act = async (action: Action): Promise<void> => {
    history.push(action);
    const expected = statesAfter(states, action);
    await world.do(action);
    states = await agreed(world, expected, unfinishedIn(states, action));
  };
  try {
    await Promise.all(states[0].workers.map((worker) => world.do({ do: 'start', worker })));
    for (const step of steps) {
      const action = actionOf(states[0], step);
      if (action !== null) await act(action);
    }
    for (let action; (action = closingAction(states[0])) !== null;) await act(action);
    // No line is left in which a dead task could linger.
    for (const call of states.flatMap(({ calls }) => calls)) if (call.lingers === 'waiting') call.lingers = false;
    await agreed(world, states, () => true);
    await world.discardDeadLetters();
    await expectNoKeysBut(world, ...LASTING, OF_WORKER);
    await Promise.all(states[0].workers.map((worker) => world.do({ do: 'stop', worker })));
    await expectNoKeysBut(world, ...LASTING);
  } catch (cause) {
    const actions = history.map((action) => `  ${Object.values(action).join(' ')}`).join('\n');
    const problem = cause instanceof Error ? cause.message : String(cause);
    const log = world.log.split('\n').slice(-15).join('\n');
    throw new Error(`${problem}\nsetup: ${JSON.stringify(setup)}\nactions:\n${actions}\nend of the log:\n${log}`, {
      cause,
    });
  } finally {
    await world.close();
  }
}

/** Leaves out the calls that were seen to end, and that this action does not touch. They are looked at again at the end. */
function unfinishedIn(states: States, action: Action): (label: string) => boolean {
  if (action.do === 'requeue' || states[0].workers.length === 0) return () => true;
  const isOver = ({ place, lingers }: Call): boolean =>
    ['ended', 'gone', 'dead-letter'].includes(place) && lingers === false;
  return (label) => !states.every(({ calls }) => calls.some((call) => call.label === label && isOver(call)));
}

/** Waits until the real system is in one of these states, and returns all that fit. */
async function agreed(world: World, states: readonly Model[], isLookedAt: (label: string) => boolean): Promise<States> {
  const labels = (states[0]?.calls ?? []).map(({ label }) => label).filter(isLookedAt);
  let sights: Sights = new Map();
  let compared: string[][] = [];
  const hasAgreed = async (): Promise<boolean> => {
    sights = new Map(await Promise.all(labels.map(async (label) => [label, await world.see(label)] as const)));
    compared = states.map((state) => differences(state, sights));
    return compared.some(({ length }) => length === 0);
  };
  await until('agreement', hasAgreed, PATIENCE_MS).catch((error: unknown) => {
    const [nearest = []] = compared.toSorted((a, b) => a.length - b.length);
    const places = [...sights].map(([label, { why }]) => `${label} ${why.place}`).join(', ');
    throw nearest.length === 0 ? error : new Error(`${nearest.join('\n')}\nseen: ${places}`);
  });
  const fitting = states.filter((_, i) => compared[i]?.length === 0);
  for (const call of fitting.flatMap(({ calls }) => calls.filter(isInWorker)))
    call.worker = sights.get(call.label)?.worker ?? null;
  return fitting as [Model, ...Model[]];
}

async function expectNoKeysBut(world: World, ...allowed: RegExp[]): Promise<void> {
  const left = async (): Promise<string[]> =>
    (await world.keys()).filter((key) => !allowed.some((pattern) => pattern.test(key)));
  await until('Redis to be clean', async () => (await left()).length === 0, PATIENCE_MS).catch(async () => {
    throw new Error(`these keys are left in Redis: ${(await left()).join(', ')}`);
  });
}
