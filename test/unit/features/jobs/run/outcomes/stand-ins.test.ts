/** Replays in which an error has lost its class. With `interrupt`, each run is like one in another process. */
import { describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { Celeriac, Pause, Retry, type TaskContext } from '../../../../../../src/index.ts';
import { runTask } from '../../../../../../src/testing/index.ts';
import { fail, newJob } from '../runs.ts';

class OutOfStock extends Error {}

interface Shop {
  readonly task: TaskContext;
  /** A step that notes its name. */
  readonly step: (name: string) => Promise<unknown>;
  /** Runs a step that throws, and resolves to its error. */
  readonly failing: (name?: string, error?: Error) => Promise<unknown>;
}

const app = new Celeriac('shop');
const child = app.task('child', (_value: unknown) => 1);

async function run(handler: (shop: Shop) => Promise<unknown>, steps = {}, on = app) {
  const effects: string[] = [];
  const job = on.job(randomUUID(), { autoretryFor: [Error] }, (task) =>
    handler({
      task,
      step: (name) => task.step(name, () => void effects.push(name)),
      failing: (name = 'reserve', error = new OutOfStock()) =>
        task
          .step(name, () => Promise.reject(error))
          .catch((thrown: unknown) => {
            if (thrown instanceof Pause) throw thrown;
            return thrown;
          }),
    }),
  );
  return { ...(await runTask(job, { interrupt: true, steps })), effects };
}

const offerOr = (otherwise: (shop: Shop, error: unknown) => unknown) => async (shop: Shop) => {
  const error = await shop.failing();
  if (!(error instanceof OutOfStock)) return otherwise(shop, error);
  await shop.step('offer');
  return shop.step('ship');
};
const rethrow = (_shop: Shop, error: unknown) => {
  throw error;
};
const inStep = (handler: (shop: Shop) => Promise<unknown>) => (shop: Shop) =>
  shop.task.step('outer', () => handler(shop));
const inItem = (handler: (shop: Shop) => Promise<unknown>) => (shop: Shop) =>
  shop.task.each('rows', [1], () => handler(shop));

describe('the job fails, and names the class, if the replay', () => {
  test.concurrent.each<[string, (shop: Shop) => Promise<unknown>]>([
    ['starts another step', offerOr(({ step }) => step('cancel'))],
    [
      'catches that refusal',
      offerOr(({ step }) =>
        step('cancel')
          .catch(() => step('alert'))
          .catch(() => 0),
      ),
    ],
    ['returns', offerOr(() => 'cancelled')],
    ['throws', offerOr(rethrow)],
    ['retries', offerOr(({ task }) => task.retry())],
    ['replaces its task', offerOr(({ task }) => task.replace(child.s(1)))],
    ['skips a step', offerOr(({ step }) => step('ship'))],
    ['returns from the step around it', inStep(offerOr(() => 0))],
    ['throws from the step around it', (shop) => inStep(offerOr(rethrow))(shop).catch(() => shop.step('cancel'))],
    ['returns from its item', inItem(offerOr(() => 0))],
    [
      'tests a cause',
      async ({ step, failing }) => {
        const { cause } = (await failing('reserve', new Error('wrapped', { cause: new OutOfStock() }))) as Error;
        await step(cause instanceof OutOfStock ? 'offer' : 'cancel');
        await step('ship');
      },
    ],
  ])('%s', async (_, handler) => {
    const { outcome, error, effects, sent } = await run(handler);
    expect(String(error)).toMatch(/OutOfStock of step "reserve".*before it reached step "offer"/u);
    expect([outcome.kind, effects, sent]).toEqual(['failure', ['offer'], []]);
  });

  test.concurrent('tests a returned error, and starts another step than the one that a pause has stopped', async () => {
    const { error, effects } = await run(async ({ task, step }) =>
      step((await task.step('reserve', () => new OutOfStock())) instanceof OutOfStock ? 'offer' : 'cancel'),
    );
    expect(String(error)).toContain('started step "cancel" before it reached step "offer"');
    expect(effects).toEqual([]);
  });
});

test('a registered class keeps the path', async () => {
  const registering = new Celeriac('shop');
  registering.errorClass('shop.OutOfStock', OutOfStock);
  expect((await run(offerOr(rethrow), {}, registering)).effects).toEqual(['offer', 'ship']);
});

test('an error that the test supplies keeps its class', async () => {
  const handler = (shop: Shop) => shop.step('check').then(() => offerOr(rethrow)(shop));
  expect((await run(handler, { reserve: new OutOfStock() })).effects).toEqual(['check', 'offer', 'ship']);
});

describe('a handler that does not test the class succeeds', () => {
  const inTurn = async ({ step }: Shop, ...names: string[]) => {
    for (const name of names) await step(name);
  };
  const fallBack = async (shop: Shop, id = '') => {
    await shop.failing(`card${id}`);
    await inTurn(shop, `invoice${id}`, `receipt${id}`);
  };
  const lists = async (shop: Shop) => {
    await shop.task.each('first', [1, 2], (n) => fallBack(shop, `${n}`), { concurrency: 2 });
    await shop.task.processWithCheckpoints([3, 4], (n) => fallBack(shop, `${n}`), { every: 1 });
  };

  test.each<[string, number, (shop: Shop) => Promise<unknown>]>([
    ['with a fallback', 2, fallBack],
    ['with a fallback inside a step', 3, (shop) => inStep(fallBack)(shop).then(() => shop.step('end'))],
    [
      'with later steps that have inner ones',
      4,
      (shop) =>
        shop
          .failing()
          .then(() => inStep(fallBack)(shop))
          .then(() => inTurn(shop, 'a', 'b')),
    ],
    [
      'with lists',
      10,
      (shop) =>
        shop
          .failing()
          .then(() => lists(shop))
          .then(() => inTurn(shop, 'a', 'b')),
    ],
    [
      'with a loop that starts the step again',
      3,
      async (shop) => {
        for (const attempt of [1, 2, 3]) await shop.failing().then(() => shop.step(`report ${attempt}`));
      },
    ],
    [
      'with a slow branch beside one that starts new steps',
      6,
      (shop) =>
        Promise.all([
          shop
            .failing()
            .then(() => delay(5))
            .then(() => inTurn(shop, 'a', 'b')),
          inTurn(shop, 'c', 'd')
            .then(() => delay(1))
            .then(() => inTurn(shop, 'e', 'f')),
        ]),
    ],
    [
      'with a race whose loser stays open',
      2,
      async (shop) => {
        await shop.failing();
        await Promise.race([shop.task.waitFor('veto'), shop.task.sleep('deadline', 1)]);
        await inTurn(shop, 'a', 'b');
      },
    ],
    [
      'with a checkpoint of its own, by which it skips steps',
      3,
      async (shop) => {
        await shop.failing();
        for (let page = (await shop.task.checkpoint.load<number>()) ?? 0; page < 3; page += 1) {
          await shop.step(`page ${page}`);
          await shop.task.checkpoint.save(page + 1);
        }
      },
    ],
  ])('%s', async (_, count, handler) => {
    const { error, effects, logs } = await run(handler);
    expect([error, effects.length, new Set(effects).size]).toEqual([undefined, count, count]);
    expect(logs.map(({ message }) => message)).toContainEqual(expect.stringContaining('a plain Error stands in'));
  });
});

test.each([
  ['ship', 'shipped'],
  ['cancel', expect.stringContaining('started step "cancel" before it reached step "offer"')],
])('after a retry, a returned error needs only the steps before the failure: %s', async (next, expected) => {
  // Each run of a runtime that captures sends counts as another process.
  const job = newJob();
  Object.assign(job.runtime, { captureSend: () => undefined });
  const first = job(async (task) => {
    await task.step('reserve', () => new OutOfStock());
    await task.step('offer', () => 0);
    await task.step('ship', fail).catch(() => task.step('alert', () => 0));
    return task.retry();
  });
  await expect(first).rejects.toBeInstanceOf(Retry);
  const handler = async (task: TaskContext) => {
    await task.step('reserve', fail);
    if (next === 'ship') await task.step('offer', fail);
    return task.step(next, () => 'shipped');
  };
  expect(await job(handler, { retries: 1 }).catch(String)).toEqual(expected);
});

describe('the arguments of a supplied call', () => {
  test('fail the job if they differ between runs', async () => {
    const { error } = await run(({ task }) => task.call('a', child.s(new Date())), { a: 1 });
    expect(String((error as { exc?: unknown }).exc ?? error)).toContain('step "a" calls child with other arguments');
  });

  test("may come from a step, have the job's id, and change after a failed call", async () => {
    const handler = async ({ task }: Shop) => {
      const now = await task.step('now', () => new Date());
      return task.call('a', child.s([now, task.request.id])).catch((error: unknown) => {
        if (error instanceof Pause) throw error;
        return task.call('a', child.s('other'));
      });
    };
    expect((await run(handler, { a: [new Error('busy'), 7] })).result).toBe(7);
  });
});
