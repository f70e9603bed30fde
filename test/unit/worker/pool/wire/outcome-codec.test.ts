import { describe, expect, test } from '@jest/globals';
import { dumps, plainValue, type EncodedJson } from '../../../../../src/protocol/serializers/json.ts';
import { saferepr } from '../../../../../src/protocol/values/saferepr.ts';
import { Decimal } from '../../../../../src/protocol/values/typed-values.ts';
import type { RunOutcome } from '../../../../../src/tasks/outcome/outcome.ts';
import { decodeOutcome, encodeOutcome } from '../../../../../src/worker/pool/wire/outcome-codec.ts';

const there = (outcome: RunOutcome, forNobody = false): RunOutcome =>
  decodeOutcome(encodeOutcome(1, outcome, forNobody).frame);

test('a result is sent from the pool child to the worker as its stored JSON text, and is decoded only on access', () => {
  const outcome = there({ kind: 'success', value: [1, new Decimal('1.10')], runtimeSeconds: 1e-7 });
  if (outcome.kind !== 'success') throw new Error(outcome.kind);
  const value = outcome.value as EncodedJson;
  expect(outcome.runtimeSeconds).toBe(1e-7);
  expect(dumps({ result: value })).toBe(`{"result": ${dumps([1, new Decimal('1.10')])}}`);
  expect(saferepr(value)).toBe("[1, Decimal('1.10')]");
  expect(value.value).toBe(value.value);
});

test('a returned AsyncResult is sent from the pool child to the worker with the repr that monitors show', () => {
  const value = new (class {
    readonly id = 'next';
    asTuple = (): unknown => [['next', null], null];
    toJSON = this.asTuple;
  })();
  expect(there({ kind: 'success', value, runtimeSeconds: 1 })).toMatchObject({ shown: '<AsyncResult: next>' });
});

test.each<RunOutcome>([
  { kind: 'success', value: 1, runtimeSeconds: 0.5, children: [[['id', null], null]], clearsCheckpoint: true },
  {
    kind: 'retry',
    plan: {
      retries: 1,
      countdownSeconds: 5,
      eta: null,
      args: [new Decimal('2')],
      kwargs: null,
      options: { queue: 'q' },
    },
    cause: { excType: 'ValueError', excModule: 'builtins', excArgs: ['x'] },
    message: 'Retry in 5s',
    traceback: null,
    runtimeSeconds: 1,
  },
  { kind: 'rejected', reason: 'no', requeue: true, runtimeSeconds: 1 },
  { kind: 'revoked', reason: 'terminated', signum: null },
])('the task outcome %j is unchanged after it is encoded in a pool child and decoded in the worker', (outcome) => {
  const back = there(outcome);
  const plain = back.kind === 'success' ? { ...back, value: plainValue(back.value) } : back;
  expect(plain).toEqual(outcome);
});

test.each(['json', 'pickle'])('a suspension is unchanged on its way from a pool child, with %s', (serializer) => {
  const steps = [{ name: 'nap', kind: 'sleep', until: '2027-01-15T08:00:00.000Z' }] as const;
  const waits = { steps, calls: ['id'], values: [], untilMs: 1_800_000_000_000, idleMs: 100 };
  const outcome = { kind: 'suspended', waits, call: 'hash', runtimeSeconds: 0.5 } as const;
  expect(decodeOutcome(encodeOutcome(1, outcome, false, serializer).frame)).toEqual(outcome);
});

test('a retry with an unregistered __type__ fails the run with an EncodeError', () => {
  const args = [{ __type__: 'cat', __value__: 1 }];
  const plan = { retries: 1, countdownSeconds: 5, eta: null, args, kwargs: null, options: {} };
  const message = 'Retry in 5s';
  expect(there({ kind: 'retry', plan, cause: null, message, traceback: null, runtimeSeconds: 1 })).toMatchObject({
    kind: 'failure',
    exception: { excType: 'EncodeError', excArgs: [expect.stringContaining('unknown __type__ "cat"')] },
    runtimeSeconds: 1,
  });
});

describe('an unserializable return value', () => {
  const outcome: RunOutcome = { kind: 'success', value: { f: () => 1 }, runtimeSeconds: 2 };

  test('fails the run with an EncodeError', () => {
    const { frame, error } = encodeOutcome(1, outcome, false);
    expect(decodeOutcome(frame)).toMatchObject({
      kind: 'failure',
      exception: { excType: 'EncodeError', excModule: 'kombu.exceptions' },
      runtimeSeconds: 2,
    });
    expect(error?.message).toContain('value.f: a function is not serializable');
  });

  test('does not fail the run if the result is unused', () => {
    const back = there(outcome, true);
    expect(back).toMatchObject({ kind: 'success' });
  });
});

test('a task replacement is sent from the pool child to the worker with its call, or without it if the arguments are not serializable', () => {
  const replacedWith = (...args: unknown[]): RunOutcome => ({
    kind: 'ignored',
    runtimeSeconds: 1,
    replacement: { call: { task: 'next', args, kwargs: {}, queue: 'q' }, ignoresResult: false },
  });
  expect(there(replacedWith(1))).toEqual(replacedWith(1));
  expect(there(replacedWith(Symbol('unsendable')))).toMatchObject({ kind: 'ignored', replacement: { call: null } });
});
