/** Uses of a list that skip work or lose results after an interruption: each warning, and the result of its advice. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { inBatches, type TaskContext } from '../../../../src/index.ts';
import { useRedis } from '../../../support/fixture.ts';
import { openShop, resultOf } from '../../../support/shop.ts';

const server = useRedis();
let shop: ReturnType<typeof openShop>;
beforeEach(() => void (shop = openShop(server.freshDb())));

type Row = { id: number };

const IDS = [0, 1, 2, 3, 4];
const STOPS = {
  pause: (task: TaskContext) => shop.jobs.pauseJob(task.request.id).then(() => task.pausePoint()),
  failure: () => Promise.reject(new Error('the mail server is down')),
};

describe.each(['pause', 'failure'] as const)('with a %s before row 2', (stop) => {
  let sent: number[];
  let hasStopped: boolean;
  beforeEach(() => void ([sent, hasStopped] = [[], false]));

  /** Row 0 bounces, and so stays in the query. */
  const unsent = (): Row[] => IDS.filter((id) => id === 0 || !sent.includes(id)).map((id) => ({ id }));

  async function send(task: TaskContext, id: number): Promise<number> {
    if (id === 2 && !hasStopped) {
      hasStopped = true;
      await STOPS[stop](task);
    }
    sent.push(id);
    return id;
  }

  async function play(handler: (task: TaskContext) => Promise<unknown>): Promise<unknown> {
    const { app, jobs, reaches, start } = shop;
    const job = app.task(randomUUID(), { bind: true, job: true }, handler);
    await start();
    const id = await jobs.createJob(job.name);
    await reaches(id, 'paused', 'failed');
    return app.asyncResult(await jobs.resumeJob(id)).get();
  }

  const collect = (task: TaskContext, rows: Row[]) =>
    task.step('send', () => task.processWithCheckpoints(rows, ({ id }) => send(task, id), { collect: true }));
  const sendBatches = (task: TaskContext, rows: Row[], options = {}) => {
    const each = async (batch: Row[]) => {
      for (const { id } of batch) await send(task, id);
    };
    return task.step('send', () => task.processWithCheckpoints(inBatches(rows, 2), each, options));
  };
  const byFirstRow = { idOf: ([first]: Row[]) => first?.id };

  function expectAllRows(): void {
    expect(sent).toEqual(IDS);
    expect(shop.warnings()).toEqual([]);
  }

  test('a query for unfinished rows needs only ids', async () => {
    await play((task) => task.processWithCheckpoints(unsent(), ({ id }) => send(task, id)));
    expectAllRows();
  });

  test('the results of such a query include the row that has left it', async () => {
    const outcome = await play((task) => collect(task, unsent()));
    expect(outcome).toEqual({ results: [0, 2, 3, 4, 1], processed: 5, total: 5 });
    expectAllRows();
  });

  test('the results are whole if an earlier step returns the rows', async () => {
    expect(await play(async (task) => collect(task, await task.step('read', unsent)))).toMatchObject({ results: IDS });
    expectAllRows();
  });

  test('batches that are named by their first row fail before they skip a row', async () => {
    await expect(play((task) => sendBatches(task, unsent(), byFirstRow))).rejects.toThrow(
      /the finished batch 0 has other rows.*Return the rows from an earlier step/u,
    );
    expect(sent).toEqual([0, 1]);
  });

  test.each([
    ['by their first row', byFirstRow],
    ['by their index', {}],
  ])('batches that are named %s skip nothing if an earlier step returns the rows', async (_name, options) => {
    await play(async (task) => sendBatches(task, await task.step('read', unsent), options));
    expectAllRows();
  });

  test('shifted batches without ids fail, and the error names the cure', async () => {
    await expect(play((task) => sendBatches(task, unsent()))).rejects.toThrow(
      /idOf.*return the list from an earlier step/u,
    );
  });

  test('batches that are named by all their rows repeat a row, but skip none', async () => {
    await play((task) => sendBatches(task, unsent(), { idOf: (batch: Row[]) => batch.map(({ id }) => id).join() }));
    expect(sent).toEqual([0, 1, 0, 2, 3, 4]);
  });

  describe.each(['list', 'cursor'])("a handler's own position beside a %s", (kind) => {
    function sendFile(task: TaskContext, file: number): Promise<unknown> {
      const [ids, each] = [IDS.slice(2 * file, 2 * file + 2), (id: number) => send(task, id)];
      const read = (after: number) => ids.filter((id) => id > after);
      if (kind === 'list') return task.processWithCheckpoints(ids, each);
      return task.processWithCursor({ start: -1, read, cursorOf: (id) => id }, each);
    }

    async function eachFile(task: TaskContext, work: (file: number) => Promise<unknown>): Promise<void> {
      for (let file = (await task.checkpoint.load<{ file: number }>())?.file ?? 0; file < 3; file += 1) {
        await work(file);
        await task.checkpoint.save({ file: file + 1 });
      }
    }

    test('fails the job before it skips a row', async () => {
      await expect(play((task) => eachFile(task, (file) => sendFile(task, file)))).rejects.toThrow(
        'Use task.each(name, source, fn) for each list and cursor',
      );
      expect(sent).toEqual([0, 1]);
    });

    test('loses nothing if each file has a step', async () => {
      await play((task) => eachFile(task, (file) => task.step(`file ${file}`, () => sendFile(task, file))));
      expect(sent).toEqual(IDS);
      // A finished step that the handler skips looks like a renamed one.
      expect(shop.warnings()).toEqual([expect.stringContaining('"file 0" was not replayed')]);
    });

    test('is not needed if each file has a step', async () => {
      await play(async (task) => {
        for (const file of [0, 1, 2]) await task.step(`file ${file}`, () => sendFile(task, file));
      });
      expectAllRows();
    });
  });
});

describe('a job that a Python manager resumes', () => {
  test('without its arguments keeps its steps through a wait and a plain retry', async () => {
    const { app, jobs, reaches } = shop;
    app.task('poll', { bind: true, job: true }, async (task, version: number) => {
      await task.step('upload', () => jobs.pauseJob(task.request.id));
      await task.step('submit', () => 1);
      await task.sleep('wait', 1);
      if (task.request.retries === 0) throw task.retry({ countdown: 0 });
      return version;
    });
    await shop.start();
    const id = await jobs.createJob('poll', { kwargs: { version: 7 } });
    await reaches(id, 'paused');
    const resume = { kwargs: { original_job_id: id }, headers: { metadata: { resumed_from: id } } };
    expect(await resultOf(app.sendTask('poll', resume))).toBe(7);
    expect(shop.warnings()).toEqual([]);
  });
});
