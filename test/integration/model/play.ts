/** Plays one scenario with real workers, and compares them with the model after each step. */
import { ACTIVITIES } from '../../support/lasting-keys.ts';
import { until } from '../../support/until.ts';
import { differences, type Sights } from './compare.ts';
import { isInWorker, newModel, type Action, type Call, type Model } from './model.ts';
import { statesAfter } from './states.ts';
import { actionsOf, closingAction, type Scenario, type Step } from './steps.ts';
import { World } from './world.ts';

export interface Failure {
  /** The scenario without the steps that did not apply or were not reached. */
  readonly scenario: Scenario;
  /** The first difference without its particulars, to recognize the same failure in another scenario. */
  readonly kind: string;
  readonly report: string;
}

type States = readonly [Model, ...Model[]];

/** Returns null if the workers behaved like the model. @param timeoutMs - how long each step may take to settle */
export async function play(url: string, { setup, steps }: Scenario, timeoutMs: number): Promise<Failure | null> {
  const world = await World.open(url, setup);
  const played: Step[] = [];
  const history: string[] = [];
  // Several states may fit what was seen. They agree on what runs, so the first one decides which steps apply.
  let states: States = [newModel(setup)];
  const act = async (actions: readonly Action[]): Promise<void> => {
    history.push(actions.map((action) => Object.values(action).join(' ')).join(', and at once '));
    const expected = statesAfter(states, actions);
    for (const action of actions) await world.do(action);
    states = await agreed(world, expected, unfinishedIn(states, actions), timeoutMs);
  };
  try {
    await Promise.all(states[0].workers.map((worker) => world.do({ do: 'start', worker })));
    for (const step of steps) {
      const actions = actionsOf(states[0], step);
      if (actions.length === 0) continue;
      played.push({ ...step, labels: actions.flatMap((action) => ('label' in action ? [action.label] : [])) });
      await act(actions);
    }
    for (let action; (action = closingAction(states[0])) !== null;) await act([action]);
    // No wait list is left in which a dead task could linger.
    for (const call of states.flatMap(({ calls }) => calls)) if (call.lingers === 'waiting') call.lingers = false;
    await agreed(world, states, () => true, timeoutMs);
    await world.discardDeadLetters();
    const mayVanish = history.some((line) => /purge|python takes over/u.test(line));
    const activities = ACTIVITIES.filter((activity) => mayVanish || activity !== 'vanished unique calls');
    await expectNoKeys(() => world.leakedKeys(activities, 'running'), timeoutMs);
    // A worker that has lost a connection waits for one lease before it recovers a killed one.
    const isRecovered = async (): Promise<boolean> => (await world.instanceCount()) === states[0].workers.length;
    await until('the killed workers to be recovered', isRecovered, timeoutMs);
    await Promise.all(states[0].workers.map((worker) => world.do({ do: 'stop', worker })));
    await expectNoKeys(() => world.leakedKeys(activities, 'stopped'), timeoutMs);
    return null;
  } catch (cause) {
    const problem = cause instanceof Error ? cause.message : String(cause);
    const log = world.log.split('\n').slice(-15).join('\n');
    return {
      scenario: { setup, steps: played },
      kind: problem.replace(/^t\d+: /u, '').replace(/( is |[:\n]).*/su, ''),
      report: `${problem}\nsetup: ${JSON.stringify(setup)}\nactions:\n  ${history.join('\n  ')}\nend of the log:\n${log}`,
    };
  } finally {
    await world.close();
  }
}

/** Leaves out the calls that were seen to end, and that these actions do not touch. They are checked again at the end. */
function unfinishedIn(states: States, actions: readonly Action[]): (label: string) => boolean {
  if (actions.some((action) => action.do === 'requeue' || action.do === 'rerun') || states[0].workers.length === 0)
    return () => true;
  const isOver = ({ place, lingers }: Call): boolean =>
    ['ended', 'gone', 'dead-letter'].includes(place) && lingers === false;
  return (label) => !states.every(({ calls }) => calls.some((call) => call.label === label && isOver(call)));
}

/** Waits until the real system is in one of these states, and returns all that fit. */
async function agreed(
  world: World,
  states: readonly Model[],
  isChecked: (label: string) => boolean,
  timeoutMs: number,
): Promise<States> {
  const labels = (states[0]?.calls ?? []).map(({ label }) => label).filter(isChecked);
  let sights: Sights = new Map();
  let compared: string[][] = [];
  const hasAgreed = async (): Promise<boolean> => {
    sights = new Map(await Promise.all(labels.map(async (label) => [label, await world.see(label)] as const)));
    compared = states.map((state) => differences(state, sights));
    // A run cannot be taken back, so there is no point in waiting.
    if (states.every(({ calls }) => calls.some(({ label, runs }) => (sights.get(label)?.runs ?? 0) > runs)))
      throw new Error('a call has run that should not have');
    return compared.some(({ length }) => length === 0);
  };
  await until('agreement', hasAgreed, timeoutMs).catch((error: unknown) => {
    const [nearest = []] = compared.toSorted((a, b) => a.length - b.length);
    const places = [...sights].map(([label, { why }]) => `${label} ${why.place}`).join(', ');
    throw nearest.length === 0 ? error : new Error(`${nearest.join('\n')}\nseen: ${places}`);
  });
  const fitting = states.filter((_, i) => compared[i]?.length === 0);
  for (const call of fitting.flatMap(({ calls }) => calls.filter(isInWorker)))
    call.worker = sights.get(call.label)?.worker ?? null;
  return fitting as [Model, ...Model[]];
}

async function expectNoKeys(left: () => Promise<string[]>, timeoutMs: number): Promise<void> {
  await until('Redis to be clean', async () => (await left()).length === 0, timeoutMs).catch(async () => {
    throw new Error(`these keys are left in Redis: ${(await left()).join(', ')}`);
  });
}
