/** Steps, items and positions beside a transaction that a rollback can still undo. */
import { describe, expect, jest, test } from '@jest/globals';
import { setImmediate } from 'node:timers/promises';
import { STANDARD_KEYS as keys } from '../../../../../../src/features/jobs/store/format/keys.ts';
import { Celeriac, DatabaseTask, defineResource, type TaskContext } from '../../../../../../src/index.ts';
import { runTask } from '../../../../../../src/testing/run-task.ts';
import { fail, newJob, upTo } from '../runs.ts';

type Store = (task: TaskContext, work: () => unknown) => Promise<unknown>;

const STORES: [string, Store][] = [
  ['step "a"', (task, work) => task.step('a', work)],
  ['an item', (task, work) => task.processWithCheckpoints([1], work)],
  ['an item', (task, work) => task.processWithCursor(upTo(1), work)],
];

describe.each(STORES)('%s beside a resource', (what, store) => {
  const transaction = defineResource({ name: 'the transaction', open: () => 1, commit: () => undefined });
  const message = `${what} cannot be stored while the transaction is not committed`;

  test('is refused before its function runs, whatever the handler catches or retries', async () => {
    const work = jest.fn();
    const running = newJob({ job: true, autoretryFor: [Error] })(async (task) => {
      await task.resource(transaction);
      await Promise.allSettled([store(task, work)]);
    });
    await expect(running).rejects.toMatchObject({
      name: 'IllegalStateError',
      message: expect.stringContaining(message),
    });
    expect(work).not.toHaveBeenCalled();
  });

  test('stays unfinished if it opens the resource itself', async () => {
    const run = newJob();
    await expect(run((task) => store(task, () => task.resource(transaction)))).rejects.toThrow(message);
    await expect(run((task) => store(task, fail))).rejects.toThrow('refused');
  });

  test('is stored if the resource has no commit, allows it, or opens later', async () => {
    const commit = jest.fn();
    await newJob()(async (task) => {
      await task.resource({ open: () => 1, close: () => undefined });
      await task.resource({ open: () => 1, commit, allowCheckpoints: true });
      await store(task, () => 1);
      await task.resource(transaction);
    });
    expect(commit).toHaveBeenCalledTimes(1);
  });
});

test.each<[string, (task: TaskContext) => Promise<unknown>]>([
  ['a save', (task) => task.checkpoint.save({ next: 1 })],
  ['saved progress', (task) => task.progress(10, 10)],
  ['a pause', (task) => task.pausePoint({ next: 1 })],
])('%s beside an uncommitted resource stores no position', async (_name, save) => {
  const run = newJob({ job: true, checkpointOnProgress: true });
  const running = run(async (task) => {
    await (await task.values()).set(keys.pause('id'), '1', 60);
    await task.resource({ open: () => 1, commit: () => undefined });
    await save(task);
  });
  await expect(running).rejects.toThrow('the checkpoint cannot be stored while a resource is not committed');
  expect(await run((task) => task.checkpoint.load())).toBeNull();
});

describe('a DatabaseTask', () => {
  class Session {
    pending: unknown[] = [];
    readonly #committed: unknown[] = [];
    get rows(): unknown[] {
      return this.#committed;
    }
    async commit(): Promise<void> {
      await setImmediate();
      if (this.pending.includes('invalid')) fail();
      this.#committed.push(...this.pending.splice(0));
    }
    rollback(): void {
      this.pending = [];
    }
    insert(row: unknown): Promise<void> {
      this.pending.push(row);
      return this.commit();
    }
  }

  async function play(execute: (task: TaskContext, db: Session) => Promise<unknown>, allows = false) {
    const db = new Session();
    class Import extends DatabaseTask<Session> {
      override readonly allowCheckpoints = allows;
      openSession = () => db;
      execute() {
        return execute(this.task, db);
      }
    }
    const { outcome, error, steps, checkpoint } = await runTask(new Celeriac('shop').task('import', new Import()));
    return { outcome: outcome.kind, message: (error as Error | undefined)?.message, steps, checkpoint, rows: db.rows };
  }
  const REFUSAL = expect.stringMatching(
    /cannot be stored while the database session is not committed.*Call its commit/u,
  );

  test('stores each item that has committed, and stops at the first that has not', async () => {
    const run = await play((task, db) =>
      task.processWithCheckpoints([1, 2], (n) => (n < 2 ? db.insert(n) : db.pending.push(n))),
    );
    expect(run).toMatchObject({ message: REFUSAL, rows: [1], checkpoint: { processed_ids: [0] } });
  });

  test('stores an item that has rolled its own row back', async () => {
    const run = await play((task, db) =>
      task.processWithCheckpoints(['invalid', 2], (row) => db.insert(row).catch(() => db.rollback())),
    );
    expect(run).toMatchObject({ outcome: 'success', rows: [2] });
  });

  test('does not count a commit that has failed', async () => {
    const run = await play((task, db) => task.step('a', () => db.insert('invalid').catch(() => 0)));
    expect(run).toMatchObject({ message: REFUSAL, rows: [] });
    expect(run.steps).toEqual({});
  });

  test.each([[[1, 2]], [[]]])(
    'commits what a step has written after its list %j, before that step is stored',
    async (list) => {
      const run = await play(async (task, db) => {
        await task.step('import', async () => {
          await task.processWithCheckpoints(list, (n) => db.insert(n));
          return db.pending.push('total');
        });
        fail();
      });
      expect(run).toMatchObject({ message: 'refused', steps: { import: 1 }, rows: [...list, 'total'] });
    },
  );

  test.each<[string, (db: Session) => unknown]>([
    ['nothing', () => undefined],
    ['a rollback', (db) => db.rollback()],
  ])('saves its position after a commit, but not after %s', async (_name, end) => {
    const run = await play(async (task, db) => {
      await db.insert(1);
      await task.checkpoint.save({ next: 2 });
      db.pending.push(2);
      end(db);
      await task.checkpoint.save({ next: 3 });
    });
    expect(run).toMatchObject({ message: REFUSAL, rows: [1], checkpoint: { next: 2 } });
  });

  test('needs no commit with allowCheckpoints, and keeps its final one', async () => {
    const run = await play((task, db) => task.step('mail', () => 1).then(() => db.pending.push('last')), true);
    expect(run).toMatchObject({ outcome: 'success', steps: { mail: 1 }, rows: ['last'] });
  });
});
