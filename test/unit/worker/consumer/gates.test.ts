/** The order of the gates, and which of them a request has passed when one stops it. */
import { expect, test } from '@jest/globals';
import { resolveConfig } from '../../../../src/config/config.ts';
import { TaskRegistry } from '../../../../src/tasks/registry.ts';
import { Background } from '../../../../src/util/async/background.ts';
import type { Request } from '../../../../src/worker/request/request.ts';
import { WorkerState } from '../../../../src/worker/request/state.ts';
import { Gates } from '../../../../src/worker/consumer/gates.ts';
import { Features } from '../../../../src/worker/settling/features.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { makeRequest } from '../requests.ts';
import { composeWorker } from '../../../../src/app/worker.ts';
import { CoreGates, type CoreGatesPorts } from '../../../../src/worker/gates/core-gates.ts';
import type { Parts } from '../../../../src/worker/parts.ts';
import { Admission } from '../../../../src/features/admission/worker/admission.ts';
import { brokerSettings } from '../../../../src/broker/base/settings.ts';

interface Given {
  readonly admit?: () => Promise<boolean>;
  readonly maxCrashes?: number;
  readonly outlived?: (instances: readonly string[]) => Promise<string[]>;
}

function rig(given: Given = {}, steps: string[] = []) {
  const lines: string[] = [];
  const config = resolveConfig({
    explicit: { brokerUrl: 'redis://localhost', celeriacMaxCrashes: given.maxCrashes ?? 3 },
  });
  const state = new WorkerState(config);
  const background = new Background((_what, error) => steps.push(String(error)));
  const passes = (step: string) => () => steps.push(step) > 0;
  const parts = {
    app: { config, registry: new TaskRegistry() },
    config,
    broker: brokerSettings(config, 'read'),
    backend: { redis: null },
    logger: keepingLogger(lines),
    state,
    credit: { open: () => undefined },
    background,
    settlement: {
      settle: async (_request: Request, end: NonNullable<Request['end']>) =>
        void steps.push('reason' in end ? String(end.reason) : end.kind),
    },
    features: new Features(() => [{ left: passes('left') }]),
    ownership: { check: () => true },
    taskEvents: { received: () => undefined },
    rateLimits: { admit: passes('rate limit'), requeueIfFull: () => undefined },
    channel: { membership: { falselyDeclaredDead: given.outlived } },
    park: async () => void steps.push('parked'),
    dispatcher: { reserve: passes('slot'), poolChanged: () => undefined },
  } as unknown as Parts & CoreGatesPorts;
  const composition = composeWorker(Object.assign(parts, { coreGates: new CoreGates(parts) }));
  const limits = { appliesTo: () => false, admit: given.admit ?? passes('limits') };
  for (const feature of composition.features) if (feature instanceof Admission) feature.limits = limits as never;
  const gates = new Gates(parts, () => composition);
  const admit = async (request: Request): Promise<string[]> => {
    await gates.admit(request);
    await background.idle();
    return steps.splice(0);
  };
  return { gates, state, steps, lines, admit };
}

const requestWith = (fields: Partial<Request>): Request => Object.assign(makeRequest().request, fields);

test('a task without options passes all pre-run checks synchronously', () => {
  const { gates, steps } = rig();
  const { request } = makeRequest();
  expect([gates.admit(request), gates.mayStart(request)]).toEqual([undefined, true]);
  expect(steps).toEqual(['limits', 'rate limit', 'slot']);
});

test('a request that waits for a slot keeps no decoded envelope, and its delivery can still decode one', () => {
  const { request } = makeRequest();
  const { delivery } = request;
  const envelope = delivery.decode();
  delivery.replaceMessage(delivery.raw, envelope);
  void rig().gates.admit(request);
  expect(delivery.decode()).not.toBe(envelope);
  expect(delivery.decode()).toEqual(envelope);
});

test('before it runs a task, the worker checks revocation first, then expiry, then the ETA, and only then the limits', async () => {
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

test('a task counts as pending while a pre-run check waits for Redis, and is released if the check throws', async () => {
  const { gates, steps } = rig({ admit: () => Promise.reject(new Error('refused')) });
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
