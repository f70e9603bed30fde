/** The order of the gates, and which of them a request has passed when one stops it. */
import { expect, test } from '@jest/globals';
import { resolveConfig } from '../../../../src/config/config.ts';
import { Background } from '../../../../src/util/async/background.ts';
import type { Request } from '../../../../src/worker/request/request.ts';
import { WorkerState } from '../../../../src/worker/request/state.ts';
import { Gates, type GatesPorts } from '../../../../src/worker/consumer/gates.ts';
import { CleanupHooks } from '../../../../src/worker/settling/features.ts';
import { ReceivedReporter } from '../../../../src/worker/reporting/task-received.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { makeRequest } from '../requests.ts';

function rig(more: Partial<GatesPorts> = {}, steps: string[] = []) {
  const lines: string[] = [];
  const state = new WorkerState(resolveConfig({}));
  const background = new Background((_what, error) => steps.push(String(error)));
  const passes = (step: string) => () => steps.push(step) > 0;
  const gates = new Gates({
    state,
    background,
    settlement: { settle: async (_request, end) => void steps.push('reason' in end ? String(end.reason) : end.kind) },
    cleanupHooks: new CleanupHooks([{ left: passes('left') }]),
    arrivals: new ReceivedReporter({ received: () => undefined } as never, keepingLogger(lines)),
    observer: undefined,
    jobs: undefined,
    unique: () => undefined,
    limits: () => ({ appliesTo: () => false, admit: passes('limits') }) as never,
    rateLimits: { admit: passes('rate limit'), requeueIfFull: () => undefined } as never,
    pythonLocks: { starting: () => true },
    debounce: { received: () => true, begin: () => true },
    planMapStep: () => true,
    maxCrashes: 3,
    outlived: async () => [],
    park: async () => void steps.push('parked'),
    reserve: passes('slot'),
    onDecided: () => undefined,
    ...more,
  });
  const admit = async (request: Request): Promise<string[]> => {
    await gates.admit(request);
    await background.idle();
    return steps.splice(0);
  };
  return { gates, state, steps, lines, admit };
}

const requestWith = (fields: Partial<Request>): Request => Object.assign(makeRequest().request, fields);

test('a task without options passes all gates synchronously', () => {
  const { gates, steps } = rig();
  const { request } = makeRequest();
  expect([gates.admit(request), gates.mayStart(request)]).toEqual([undefined, true]);
  expect(steps).toEqual(['limits', 'rate limit', 'slot']);
});

test('the gates check revocation first, then expiry, then the ETA, and only then the limits', async () => {
  const { admit, state } = rig();
  const etaMs = Date.now() + 60_000;
  expect(await admit(requestWith({ etaMs }))).toEqual(['parked', 'left']);
  expect(await admit(requestWith({ etaMs, expiresAtMs: 1 }))).toEqual(['expired', 'left']);
  state.revoked.add('id-1');
  expect(await admit(requestWith({ etaMs, expiresAtMs: 1 }))).toEqual(['revoked', 'left']);
});

test('a task that is revoked while it waits for a slot does not start', async () => {
  const { gates, admit, state, steps } = rig();
  const { request } = makeRequest();
  await admit(request);
  state.revoked.add(request.id);
  expect([await gates.mayStart(request), ...steps]).toEqual([false, 'revoked']);
});

test('a request counts as pending while a gate waits for Redis, and is released if the gate throws', async () => {
  const { gates, steps } = rig({
    limits: () => ({ appliesTo: () => false, admit: () => Promise.reject(new Error('refused')) }) as never,
  });
  const admitted = gates.admit(makeRequest().request);
  expect(gates.pending).toBe(1);
  await expect(admitted).rejects.toThrow('refused');
  expect([gates.pending, ...steps]).toEqual([0, 'left']);
});

test('the worker warns about clock skew if a message is already expired on immediate delivery', async () => {
  const { admit, lines } = rig();
  const warnings = (): string[] => lines.filter((line) => line.includes('the clock of its sender'));
  // A message that waited in its queue says nothing about clocks.
  await admit(requestWith({ expiresAtMs: 1 }));
  expect(warnings()).toEqual([]);
  const request = requestWith({ expiresAtMs: 1 });
  Object.defineProperty(request.delivery, 'arrivedWhileIdle', { value: true });
  await admit(request);
  expect(warnings()).toHaveLength(1);
});

async function startAfterDeaths(alone: string[], living: string[], maxCrashes = 3): Promise<unknown[]> {
  const ends: string[] = [];
  const { request } = makeRequest({ options: { acksLate: true }, ends, crashes: { among: 1, suspects: 1, alone } });
  const { gates } = rig({ maxCrashes, outlived: async (all) => all.filter((each) => living.includes(each)) }, ends);
  return [await gates.mayStart(request), ...ends];
}

test('a task is rerun until its crash count exceeds celeriac_max_crashes', async () => {
  expect(await startAfterDeaths(['a', 'b', 'c'], [])).toEqual([true]);
  expect(await startAfterDeaths(['a', 'b', 'c', 'd'], [])).toEqual([false, 'poison']);
  expect(await startAfterDeaths(['a', 'b', 'c', 'd'], [], 0)).toEqual([true]);
});

test('a message is requeued with a lower crash count if a worker that was presumed dead is alive', async () => {
  expect(await startAfterDeaths(['a', 'b', 'c', 'd'], ['b'])).toEqual([
    false,
    'requeue',
    '{"among":1,"suspects":1,"alone":["a","c","d"]}',
  ]);
});
