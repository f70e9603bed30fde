/** The checks of `celeriac adopt --verify`: what each side sends, and what the other must see. */
import { inspect, isDeepStrictEqual } from 'node:util';
import type { Topic } from './advice.ts';
import { expectedStored, type Headers, type Probe, type Probes, type Side } from './probes.ts';
import type { PythonSide } from './python-side.ts';

export interface Checker {
  /** Runs a check and prints its line. Resolves to true if it has passed, which it does by not throwing. */
  check(title: string, topic: Topic, run: () => Promise<unknown>): Promise<boolean>;
  fail(title: string, reason: string): void;
  skip(title: string, reason: string): void;
}

export interface Direction {
  readonly from: Side;
  readonly to: Side;
  readonly probes: Probes;
  /** Collects the probes of further checks, so that their results are removed too. */
  readonly moreProbes: Probe[];
}

/** Time zones differ by at least 15 minutes. Less than this is the time between the two results, or a clock's error. */
const MAX_SKEW_SECONDS = 600;

/** Checks that both sides reach a result backend. Resolves to null if they do, or else to the reason why not. */
export async function checkBackends(checker: Checker, sides: readonly Side[]): Promise<string | null> {
  const storing: Side[] = [];
  for (const side of sides) {
    const connect = async (): Promise<void> => {
      if (await side.connectBackend()) storing.push(side);
    };
    if (!(await checker.check(`${side.name} opens its result backend, if any`, 'backend', connect)))
      return 'a result backend cannot be opened';
  }
  if (storing.length === sides.length) return null;
  const [only] = storing;
  if (only === undefined) return 'the app stores no results';
  await checker.check('both sides store results', 'backend', () => Promise.reject(new Error(`only ${only.name} does`)));
  return 'one side stores no results';
}

/**
 * Runs the checks of one direction. Resolves to whether the plain probe has arrived, and its result has come back.
 *
 * @param whyNoResults - the reason to skip the checks of results, or null
 */
export async function checkDirection(
  checker: Checker,
  direction: Direction,
  whyNoResults: string | null,
): Promise<{ hasArrived: boolean; hasResult: boolean }> {
  const { from, to, probes } = direction;
  const call = (probe: Probe): Promise<unknown> => deliver(direction, probe);
  const read = async (probe: Probe): Promise<void> => {
    await to.store(probe);
    const { state, result } = await from.read(probe);
    if (state === 'PENDING') throw new Error(`the result is not where ${from.name} looks for it`);
    expectSame(expectedStored(probe), { state, result }, from);
  };
  const roundTrip = async (probe: Probe): Promise<void> => {
    await call(probe);
    await read(probe);
  };
  const calls = `${from.name} calls ${to.name}`;
  const checkUnless = async (
    reason: string | null,
    ...[title, ...rest]: Parameters<Checker['check']>
  ): Promise<boolean> => {
    if (reason === null) return checker.check(title, ...rest);
    checker.skip(title, reason);
    return false;
  };
  const whyNoCalls = (await checker.check(calls, 'call', () => call(probes.plain))) ? null : 'the call has failed';
  const why = whyNoCalls ?? whyNoResults;
  const hasResult = await checkUnless(why, `${from.name} reads ${to.name}'s result`, 'result', () =>
    read(probes.plain),
  );
  await checkUnless(
    why ?? (hasResult ? null : 'the result was not read'),
    `${from.name} reads ${to.name}'s error`,
    'result',
    () => roundTrip(probes.failing),
  );
  await checkUnless(
    whyNoCalls,
    `${calls} with non-ASCII text${hasResult ? ', and reads it back' : ''}`,
    hasResult ? 'result' : 'call',
    () => (hasResult ? roundTrip(probes.text) : call(probes.text)),
  );
  // Last, because a message that was not received would be taken in place of the next probe.
  await checkUnless(whyNoCalls, `${calls} with a priority`, 'priority', () => call(probes.priority));
  return { hasArrived: whyNoCalls === null, hasResult };
}

/** Sends a probe, and checks that it arrives unchanged. Resolves to the headers that have arrived. */
export async function deliver({ from, to }: Direction, probe: Probe): Promise<Headers> {
  await from.send(probe, to.queue);
  return expectCall(to, probe);
}

/** Checks that the probe is the next call in a side's queue. Resolves to its headers. */
export async function expectCall(side: Side, probe: Probe): Promise<Headers> {
  const arrived = await side.receive(probe);
  if (arrived === null) throw new Error(`the message is not where ${side.name} looks for it`);
  const { headers, ...call } = arrived;
  expectSame({ id: probe.id, args: probe.args, kwargs: probe.kwargs }, call, side);
  return headers;
}

/** Has Python compare the stored times of two results, of which each side has just written one. */
export async function compareTimes(python: PythonSide, ours: Probe, theirs: Probe): Promise<void> {
  const [{ seconds }, { seconds: expected }] = [await python.read(ours), await python.read(theirs)];
  if (seconds === null || expected === null) throw new Error('a result has no time');
  const minutes = Math.round((seconds - expected) / 60);
  if (Math.abs(seconds - expected) > MAX_SKEW_SECONDS)
    throw new Error(`celeriac's is ${Math.abs(minutes)} minutes ${minutes < 0 ? 'earlier' : 'later'} than Python's`);
}

function expectSame(expected: object, found: object, reader: Side): void {
  // As JSON, because the serializers differ in the prototypes of the objects that they return.
  if (isDeepStrictEqual(JSON.parse(JSON.stringify(found)), expected)) return;
  const show = (value: object): string => inspect(value, { depth: 5, breakLength: Infinity, compact: true });
  throw new Error(`${reader.name} got ${show(found)} instead of ${show(expected)}`);
}
