import { expect, test } from '@jest/globals';
import { Celeriac, TaskHandler, type TaskContext } from '../../../../src/index.ts';
import { readRequestChanges } from '../../../../src/tasks/outcome/request-changes.ts';
import { runTask } from '../../../../src/tasks/trace.ts';
import { bench } from '../runtime.ts';

const next = (...args: unknown[]) => ({ task: 'next', args, kwargs: {}, options: {} });

async function run(handler: (task: TaskContext) => unknown, options: object = {}, chain = [next()]) {
  const made = bench(handler, { bind: true, ...options }, { chain, callbacks: [next()] });
  const outcome = await runTask(made.definition, made.context, [], {});
  const { requestChanges } = outcome;
  return {
    ...made,
    outcome,
    embed: requestChanges === undefined ? undefined : readRequestChanges(requestChanges).embed,
  };
}

test('only the changed fields are in the outcome', async () => {
  expect((await run(({ request }) => request.chain?.length)).embed).toBeUndefined();
  expect((await run(({ request }) => Reflect.set(request, 'chain', undefined))).embed).toEqual({
    chain: null,
  });
});

test("a change in place leaves the worker's list as it is", async () => {
  const chain = [next()];
  const { embed } = await run(({ request }) => (request.chain as unknown[]).pop(), {}, chain);
  expect([embed, chain]).toEqual([{ chain: [] }, [next()]]);
});

test('values that only a pickle has are kept', async () => {
  const chain = [next(new Set([1]))];
  const { embed } = await run(({ request }) => void (request.chain = chain));
  expect(embed?.chain?.[0]?.['args']).toEqual([new Set([1])]);
});

test('an invalid value fails a run that would succeed, and does not replace its own error', async () => {
  const spoil = ({ request }: TaskContext): void => void Object.assign(request, { chain: 'stop' });
  expect((await run(spoil)).outcome).toMatchObject({
    kind: 'failure',
    exception: { excArgs: [expect.stringContaining('the changed request.chain cannot be sent')] },
  });
  const { outcome, runtime } = await run((task) => {
    spoil(task);
    throw new RangeError('own');
  });
  expect(outcome).toMatchObject({ exception: { excArgs: ['own'] } });
  expect(runtime.lines).toMatchObject([{ level: 'warn' }]);
});

test('the result of a run that ends its chain is not cached', async () => {
  const { runtime } = await run(({ request }) => (request.chain = null), { cache: { key: 'k' } });
  expect(await (await runtime.values()).get('celeriac:cache:tasks.t:k')).toBeNull();
});

test.each([
  ['sets its absent chain to null', ({ request }: TaskContext) => void (request.chain = null), false],
  ['only reads its absent chain', ({ request }: TaskContext) => ({ ...request }).chain, true],
])('a run that %s is cached only if a later call may continue its own', async (_what, handler, isCached) => {
  const { definition, context, runtime } = bench(handler, { bind: true, cache: { key: 'k' } });
  expect(await runTask(definition, context, [], {})).toMatchObject({ kind: 'success', value: null });
  expect(await (await runtime.values()).get('celeriac:cache:tasks.t:k')).toBe(isCached ? 'null' : null);
});

test('a class, and a context, may have a member of their own with the name of an option', async () => {
  class Own extends TaskHandler {
    private readonly maxRetries = 'own';
    run(): unknown {
      Object.assign(this.task, { queue: 'own' });
      return [this.maxRetries, this.task.maxRetries, this.task.queue];
    }
  }
  expect(await new Celeriac('shop').task('own', Own).run()).toEqual(['own', 3, 'own']);
});
