/** The members through which class-based handlers reach the running task. */
import { expect, test } from '@jest/globals';
import { BaseTask, Celeriac, ResumableTask, TaskHandler } from '../../../src/index.ts';
import { runTask } from '../../../src/testing/index.ts';

const app = (): Celeriac => new Celeriac('handlers');

test('a handler reaches its app, signal, logger, state and events through `this`', async () => {
  const [own, controller] = [app(), new AbortController()];
  class Import extends TaskHandler {
    async run() {
      this.logger.info('importing', { rows: 3 });
      await this.updateState({ state: 'IMPORTING', meta: { row: 1 } });
      await this.sendEvent('task-imported', { rows: 3 });
      const before = this.signal.aborted;
      controller.abort(new Error('stop'));
      seen.push(this.app === own, before, this.signal.aborted);
    }
  }
  const seen: boolean[] = [];
  const run = await runTask(own.task('import', new Import()), { controller });
  expect(seen).toEqual([true, false, true]);
  expect(run.logs[0]).toMatchObject({ level: 'info', message: 'importing', fields: { rows: 3 } });
  expect(run.states).toMatchObject([{ state: 'IMPORTING', meta: { row: 1 } }]);
  expect(run.events).toMatchObject([{ type: 'task-imported', fields: { rows: 3 } }]);
});

test('BaseTask loads, saves and clears its checkpoint', async () => {
  class Count extends BaseTask {
    async run() {
      const given = await this.loadCheckpoint();
      await this.saveCheckpoint({ next: 4 });
      const saved = await this.loadCheckpoint();
      await this.clearCheckpoint();
      return [given, saved, await this.loadCheckpoint()];
    }
  }
  const { result } = await runTask(app().task('count', new Count()), { checkpoint: { next: 3 } });
  expect(result).toEqual([{ next: 3 }, { next: 4 }, null]);
});

test('BaseTask sees a requested pause, and stops at the next pause point with its data', async () => {
  const seen: boolean[] = [];
  class Pausing extends BaseTask {
    async run() {
      for (const next of [1, 2, 3]) {
        if (next === 2) await (await this.task.values()).set(`job:pause:${this.request.id}`, '1', 60);
        seen.push(await this.checkPauseSignal());
        await this.pausePoint({ next });
      }
    }
  }
  const { outcome, checkpoint } = await runTask(app().task('pausing', new Pausing()));
  expect([seen, outcome.kind, checkpoint]).toEqual([[false, true], 'paused', { next: 2 }]);
});

test('the steps of a direct call return their results, and the next call does not inherit them', async () => {
  let runs = 0;
  const task = app().task('direct', { bind: true }, (self) => self.step('count', () => (runs += 1)));
  expect([await task.run(), await task.run()]).toEqual([1, 2]);
});

test('saveProgressCheckpoint saves at once, even inside a step and after a checkpoint of the handler', async () => {
  class Export extends ResumableTask {
    async run() {
      await this.saveCheckpoint({ own: true });
      await this.task.step('page', () => this.saveProgressCheckpoint(1, 1000, { cursor: 'a' }));
      return this.loadCheckpoint();
    }
  }
  const { result } = await runTask(app().task('export', new Export()));
  expect(result).toEqual({ current: 1, total: 1000, cursor: 'a', timestamp: expect.any(String) });
});

test('a ResumableTask cannot save its progress beside a list, unless that is in a step', async () => {
  const done: string[] = [];
  class Phases extends ResumableTask {
    async run(isInStep: boolean) {
      await this.saveProgressCheckpoint(2, 5);
      const list = () => this.task.processWithCheckpoints(['a', 'b', 'c'], (item) => void done.push(item));
      await (isInStep ? this.task.step('list', list) : list());
    }
  }
  const task = app().task('phases', new Phases());
  expect(String((await runTask(task, { args: [false] })).error)).toMatch(/saveProgressCheckpoint.*task\.each/u);
  expect(done).toEqual([]);
  expect((await runTask(task, { args: [true] })).checkpoint).toMatchObject({ current: 2 });
  expect(done).toEqual(['a', 'b', 'c']);
});

test('all runs of a class share its fields, also private ones', async () => {
  class Plain extends TaskHandler {
    runs = 0;
    run() {
      return [(this.runs += 1), this.request.task];
    }
  }
  class Private extends TaskHandler {
    #runs = 0;
    run() {
      return [(this.#runs += 1), this.request.task];
    }
  }
  for (const type of [Plain, Private, class extends Private {}]) {
    const task = app().task('count', new type());
    expect([await task.run(), await task.run()].flat()).toEqual([1, 'count', 2, 'count']);
  }
});

test('a callback that an ended run has created sees the run that calls it', async () => {
  class Lazy extends TaskHandler {
    readId: (() => string) | undefined;
    run() {
      this.readId ??= () => this.request.id;
      return this.readId() === this.request.id;
    }
  }
  const task = app().task('lazy', new Lazy());
  expect([await task.run(), await task.run()]).toEqual([true, true]);
});
