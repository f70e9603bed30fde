import { setImmediate } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { Celeriac, currentTask } from '../../../../src/index.ts';
import { runTask } from '../../../../src/testing/index.ts';

const app = new Celeriac('shop', { celeriacScopeHeaders: ['tenant'], celeriacPassedHeaders: ['trace'] });
const headers = app.task('headers', () => currentTask().request.headers);

test('concurrent callbacks keep their own scopes, which end with them', async () => {
  const later = () => setImmediate().then(() => headers.run());
  const seen = await Promise.all([app.withScope({ tenant: 'a' }, later), app.withScope({ tenant: 7 }, later), later()]);
  expect(seen).toEqual([{ tenant: 'a' }, { tenant: 7 }, {}]);
});

test('the innermost task or callback decides, and the other passed headers stay', async () => {
  const outer = app.task('outer', async () => [
    await headers.run(),
    await app.withScope({ tenant: 'c' }, () => headers.run()),
    await app.withScope({ tenant: null }, () => headers.run()),
  ]);
  const result = await app.withScope({ tenant: 'a', trace: 1 }, () =>
    outer.apply({ headers: { tenant: 'b', own: 1 } }),
  );
  expect(await result.get()).toEqual(['b', 'c', null].map((tenant) => ({ tenant, trace: 1 })));
});

test('runTask inherits the scope, and its own headers take precedence', async () => {
  const run = await app.withScope({ tenant: 'a', trace: 1 }, () =>
    runTask(headers, { request: { headers: { trace: 2 } } }),
  );
  expect(run.result).toEqual({ tenant: 'a', trace: 2 });
});

test.each<[unknown, string]>([
  [{ tennant: 'a' }, 'does not list'],
  [{ tenant: undefined }, 'no value'],
  [{ tenant: '' }, 'no value'],
  [{ tenant: Number.NaN }, 'no value'],
  [{ tenant: Promise.resolve('a') }, 'await'],
  [{}, 'must be an object'],
  ['acme', 'must be an object'],
])('withScope refuses %p', (scope, message) => {
  expect(() => app.withScope(scope as never, () => 1)).toThrow(message);
});
