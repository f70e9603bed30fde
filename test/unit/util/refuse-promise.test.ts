import { expect, test } from '@jest/globals';
import { Routes } from '../../../src/client/routes.ts';
import { DoneItems } from '../../../src/features/jobs/run/lists/done-items.ts';
import { signature } from '../../../src/canvas/canvas.ts';
import { decodeTyped, registerType } from '../../../src/protocol/serializers/json-types.ts';

/** An unhandled rejection would fail the file. */
const rejecting = (): never => Promise.reject(new Error('unhandled')) as never;

class Money {
  readonly cents = 0;
}
registerType(Money, 'money', ({ cents }) => cents, rejecting);

test.each<[string, () => unknown, string]>([
  ['an async router', () => new Routes(async () => 'mail'), 'a router cannot be async'],
  ['a router', () => new Routes(rejecting).apply('t', {}), 'the router for task "t" returned a promise'],
  ['a route', () => new Routes({ t: Promise.resolve('mail') }), 'the route is a promise'],
  ['idOf', () => new DoneItems(null, [1], new WeakMap(), rejecting), 'idOf returned a promise'],
  ['a stamping visitor', () => signature('t').stamp({ onSignature: rejecting }), 'visitor returned a promise'],
  ['the decoder of a type', () => decodeTyped('money', 1), 'decode returned a promise'],
])('the promise of %s is refused', (_name, call, text) => {
  expect(call).toThrow(text);
});
