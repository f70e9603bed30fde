/** Tasks of different scopes share nothing, and every message for a task stays in that task's scope. */
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from '@jest/globals';
import {
  Celeriac,
  chain,
  chord,
  crontab,
  currentTask,
  RedBeat,
  signals,
  TaskHandler,
  type TaskContext,
} from '../../../src/index.ts';
import { publishEntry } from '../../../src/beat/send.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, onCleanup, tempFolder, useRedis } from '../../support/fixture.ts';
import { keyOf, startJobApi } from '../../support/job-api.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
const WAIT = { timeout: 60 };
const ONLY_RESULTS = { resultExtended: true, celeriacKeepFailed: false };
const tenant = (): string => (currentTask().request.headers['Tenant'] as string | undefined) ?? 'none';

async function shop(settings: Record<string, unknown> = {}) {
  const url = server.freshDb();
  const api = await startJobApi(url, { celeriacScopeHeaders: ['Tenant'], celeriacManagerTasks: ['*'], ...settings });
  const { app, manager } = api;
  const runs: string[] = [];
  const note = (label: string): string => {
    runs.push(`${label} ${tenant()}`);
    return tenant();
  };
  const fails = app.task('fails', () => {
    throw new Error(note('fails'));
  });
  return {
    ...{ url, app, manager, runs, note, fails },
    step: app.task('step', note),
    as: <T>(name: string | null, work: () => T): T => app.withScope({ Tenant: name }, work),
    start: async (concurrency = 10) => autoClose(await startTestWorker(app, { concurrency })),
    ask: async (path: string, body?: object) => (await api.ask(keyOf('root'), body ? 'POST' : 'GET', path, body)).body,
    failFor: async (name: string): Promise<string> => {
      const result = await fails.applyAsync({ headers: { Tenant: name } });
      await expect(result.get(WAIT)).rejects.toThrow(name);
      return result.id;
    },
  };
}

/** Sends a call as Python does, which acquires no unique key, and as Sentry does, which nests the headers. */
const sendNested = (app: Celeriac, task: string, name: string) =>
  app.sendTask(task, { args: [7], headers: { headers: { Tenant: name } } });

test('cache, unique and debounce merge the calls of one scope only', async () => {
  const { app, runs, note, as, start } = await shop();
  const cached = app.task('cached', { cache: { key: '{id}' } }, (id: number) => note(`cached${id}`));
  const unique = app.task('unique', { unique: { by: 'id' } }, (id: number) => note(`unique${id}`));
  const single = app.task('single', { unique: {} }, () => note('single'));
  const calls = async (): Promise<void> => {
    await Promise.all([cached.delay(7), unique.delay(7), single.delay()]);
    await app.sendTask('step', { args: ['debounced'], debounce: { key: 7, wait: 0.1 } });
  };
  await Promise.all([as('a', calls), as('b', calls), as('a', calls), as(null, calls)]);
  await (await start(1)).idle({ ...WAIT, scheduled: true });
  const each = ['cached7', 'debounced', 'single', 'unique7'].flatMap((task) =>
    ['a', 'b', 'none'].map((name) => `${task} ${name}`),
  );
  expect(runs.sort()).toEqual(each);
});

test('a call that shares something is refused outside any scope, and so is a workflow with one', async () => {
  const { app, manager, step, as } = await shop();
  const cached = app.task('cached', { cache: { key: '{id}' } }, (id: number) => id);
  const unique = app.task('unique', { unique: {} }, () => null);
  const batched = app.batch('batched', { size: 2, wait: 1 }, (_: [id: number][]) => (call) => call);
  const sends: [string, () => Promise<unknown>][] = [
    ['"cached" is cached', () => cached.delay(7)],
    ['"unique" is unique', () => app.sendTask('unique')],
    ['"unique" is unique', () => manager.createJob(unique)],
    ['"batched" is batched', () => batched.delay(7)],
    ['"step" is debounced', () => step.applyAsync({ args: ['x'], debounce: { key: 7, wait: 1 } })],
    ['"unique" is unique', () => chain(step.si('x'), step.si('x'), unique.si()).applyAsync()],
    ['"unique" is unique', () => chord([step.si('x')], chain(step.si('x'), unique.si())).applyAsync()],
    ['"unique" is unique', () => step.applyAsync({ args: ['x'], linkError: unique.si() })],
  ];
  for (const [text, send] of sends) await expect(send()).rejects.toThrow(`${text}, and is sent outside any scope`);
  expect(await app.broker.command('LLEN', 'celery')).toBe(0);
  expect((await manager.listJobs()).jobs).toEqual([]);
  for (const [, send] of sends) await Promise.all([as('a', send), as(null, send)]);
});

test('a call needs no withScope if it shares nothing, or gets its scope in another way', async () => {
  const { app, step, ask } = await shop();
  const unique = app.task('unique', { unique: {} }, () => null);
  await step.delay('x');
  await unique.applyAsync({ headers: { Tenant: 'a' } });
  await chain(step.si('x'), unique.si().set({ headers: { Tenant: 'a' } })).applyAsync();
  await publishEntry(app, { name: 'hourly', task: 'unique', args: [], kwargs: {}, options: {}, schedule: crontab() });
  await ask('/jobs', { task_name: 'unique' });
  await ask('/cluster/send-task', { name: 'unique' });
  onCleanup(signals.beforeTaskPublish.connect(({ headers }) => void (headers['Tenant'] = 'a')));
  await unique.delay();
  expect(await app.broker.command('LLEN', 'celery')).toBe(7);
});

test('a message without the header runs uncached, and its task may send a unique call', async () => {
  const { url, app, runs, note, start } = await shop();
  const unique = app.task('unique', { unique: {} }, () => note('unique'));
  app.task('cached', { cache: { key: '{id}' } }, async (id: number) => (await unique.delay(), note(`cached${id}`)));
  const other = autoClose(new Celeriac('other', { brokerUrl: url, resultBackend: url }));
  await Promise.all([7, 7].map((id) => other.sendTask('cached', { args: [id] })));
  await (await start(1)).idle(WAIT);
  expect(runs).toEqual(['cached7 none', 'cached7 none', 'unique none']);
});

const tenants = ['a', 'b', 'c'];

/** Waits for a function of each tenant, and starts them all in the async context of the last. */
function sharedQueue() {
  const waiting: (() => void)[] = [];
  return <T>(work: () => T): Promise<T> =>
    new Promise((resolve) => {
      const place = waiting.push(() => resolve(work()));
      if (place === tenants.length) for (const begin of waiting) begin();
      // The replay of a suspended run does not wait.
      else if (place > tenants.length) resolve(work());
    });
}

test("behind a shared queue, a middleware's next() and a class's task keep their tenant", async () => {
  const { app, step, as, start } = await shop();
  const [around, inside] = [sharedQueue(), sharedQueue()];
  const sends = async (): Promise<string[]> => [tenant(), (await step.delay('x')).id];
  const queued = app.task('queued', { middleware: (_task, next) => around(next) }, sends);
  class Own extends TaskHandler {
    run(): Promise<unknown> {
      const { task } = this;
      return inside(() => task.request.headers['Tenant']);
    }
  }
  const own = app.task('own', Own);
  await start();
  await Promise.all(
    tenants.map(async (name) => {
      const [current, sent] = await (await as(name, () => queued.delay())).get(WAIT);
      expect([current, await app.asyncResult(String(sent)).get(WAIT)]).toEqual([name, name]);
      expect(await (await as(name, () => own.delay())).get(WAIT)).toBe(name);
    }),
  );
});

test.each([
  ['its own without tenants', [], ['a', 'b', 'c']],
  ["refused in the context of another tenant's run", ['Tenant'], ['IllegalStateError', 'IllegalStateError', 'c']],
])("behind a shared queue, a class's request is %s", async (_behavior, celeriacScopeHeaders, expected) => {
  const { app, start } = await shop({ celeriacScopeHeaders });
  const queue = sharedQueue();
  let queued = 0;
  class Own extends TaskHandler {
    run(): Promise<unknown> {
      queued += 1;
      return queue(async () => this.request.headers['Tenant']).catch((error: unknown) => (error as Error).name);
    }
  }
  const own = app.task('own', Own);
  await start();
  const results = [];
  for (const name of tenants) {
    results.push(await own.applyAsync({ headers: { Tenant: name } }));
    await until('the run has queued its function', () => queued === results.length);
  }
  expect(await Promise.all(results.map((result) => result.get(WAIT)))).toEqual(expected);
});

test("a callback that an ended run has stored is refused in another tenant's run", async () => {
  const { app, as, start } = await shop();
  const clients = new Map<string, () => unknown>();
  class Lazy extends TaskHandler {
    run(): unknown {
      if (!clients.has('api')) clients.set('api', () => this.request.headers['Tenant']);
      return clients.get('api')?.();
    }
  }
  const lazy = app.task('lazy', Lazy);
  await start();
  const call = async (name: string): Promise<unknown> => (await as(name, () => lazy.delay())).get(WAIT);
  expect([await call('a'), await call('a')]).toEqual(['a', 'a']);
  await expect(call('b')).rejects.toThrow('this was read in the async context of another run');
});

test.each<[string, () => new () => TaskHandler, RegExp]>([
  [
    'private members',
    () =>
      class extends TaskHandler {
        readonly #header = 'Tenant';
        run(): unknown {
          return this.request.headers[this.#header];
        }
      },
    /^task "own": a TaskHandler with #private members, or with data in a WeakMap, cannot tell which run it serves/,
  ],
  [
    'an arrow function that reads the run',
    () =>
      class extends TaskHandler {
        readonly who = async (): Promise<unknown> => {
          return this.request.headers['Tenant'];
        };
        run(): unknown {
          return this.who();
        }
      },
    /^task "own": the arrow function in the field who cannot tell which run it serves/,
  ],
])('a class with %s is refused by a worker with tenants, and runs without them', async (_kind, define, refusal) => {
  const scoped = await shop();
  scoped.app.task('own', define());
  await expect(scoped.start()).rejects.toThrow(refusal);
  const { app, start } = await shop({ celeriacScopeHeaders: [] });
  const own = app.task('own', define());
  await start();
  expect(await (await own.applyAsync({ headers: { Tenant: 'a' } })).get(WAIT)).toBe('a');
});

test('with tenants, a field may have any function, but the shared instance gives out no run', async () => {
  const { app, as, start } = await shop();
  class Own extends TaskHandler {
    readonly prefix = 'tenant ';
    readonly label = (name: unknown): string => this.prefix + String(name); // not this.request
    readonly bound = this.who.bind(this);
    who(): unknown {
      return this.request.headers['Tenant'];
    }
    run(isBound: boolean): string {
      return this.label(isBound ? this.bound() : this.who());
    }
  }
  const own = app.task('own', Own);
  await start();
  expect(await (await as('a', () => own.delay(false))).get(WAIT)).toBe('tenant a');
  await expect((await as('a', () => own.delay(true))).get(WAIT)).rejects.toThrow(
    'task "own": the instance that all runs share cannot tell which run it serves',
  );
});

test.each([
  ['without tenants, serves the run that calls it', [], ['a', 'b']],
  ['with tenants, gives no run the tenant of another', ['Tenant'], ['a', 'IllegalStateError']],
])('a callback that the first run has stored in a field, %s', async (_behavior, celeriacScopeHeaders, expected) => {
  const { app, start } = await shop({ celeriacScopeHeaders });
  const [stored, called] = [Promise.withResolvers<null>(), Promise.withResolvers<null>()];
  class Lazy extends TaskHandler {
    client: { tenant: () => unknown } | undefined;
    async run(isFirst: boolean): Promise<unknown> {
      this.client ??= { tenant: () => this.request.headers['Tenant'] };
      stored.resolve(null);
      if (isFirst) await called.promise;
      try {
        return this.client.tenant();
      } catch (error) {
        return (error as Error).name;
      } finally {
        called.resolve(null);
      }
    }
  }
  const lazy = app.task('lazy', Lazy);
  await start();
  const first = await lazy.applyAsync({ args: [true], headers: { Tenant: 'a' } });
  await stored.promise;
  const second = await lazy.applyAsync({ args: [false], headers: { Tenant: 'b' } });
  expect([await first.get(WAIT), await second.get(WAIT)]).toEqual(expected);
});

test('behind a shared queue, the methods of a task send and call in its own scope', async () => {
  const { app, runs, step, as, start } = await shop();
  const uses: Record<string, (task: TaskContext, send: () => Promise<string>, label: string) => Promise<unknown>> = {
    call: (task, _send, label) => task.call('child', step.s(label)),
    step: (task, send) => task.step('send', send),
    item: (task, send) => task.processWithCheckpoints([1], send),
    cursor: (task, send) =>
      task.processWithCursor({ start: 0, read: (after) => (after === 0 ? [1] : []), cursorOf: Number }, send),
    resource: (task, send) => task.resource({ open: send }),
    addToChord: (task, _send, label) => task.addToChord(step.s(label)),
  };
  const queues = new Map(Object.keys(uses).map((use) => [use, sharedQueue()]));
  const queued = app.task('queued', { bind: true }, async (task, use: string, name: string) => {
    const label = `${use} of ${name} for`;
    await queues.get(use)?.(() => uses[use]?.(task, async () => (await step.delay(label)).id, label));
  });
  await start(30);
  const calls = Object.keys(uses).flatMap((use) => tenants.map((name) => [use, name] as const));
  await Promise.all(
    calls.map(async ([use, name]) =>
      (await as(name, () => chord([queued.s(use, name)], step.si('body')).applyAsync())).get(WAIT),
    ),
  );
  const sent = (): string[] => runs.filter((run) => !run.startsWith('body'));
  await until('all calls have run', () => sent().length === calls.length);
  expect(sent().sort()).toEqual(calls.map(([use, name]) => `${use} of ${name} for ${name}`).sort());
});

test('a worker reads the scope of a unique call whose sender has acquired no key', async () => {
  const { url, app, runs, note, as, start } = await shop();
  const gate = Promise.withResolvers<null>();
  const unique = app.task('unique', { unique: { by: 'id' } }, (id: number) => (note(String(id)), gate.promise));
  await as('a', () => unique.delay(7));
  await start();
  onCleanup(() => gate.resolve(null));
  const other = autoClose(new Celeriac('other', { brokerUrl: url, resultBackend: url }));
  await expect((await sendNested(other, 'unique', 'a')).get(WAIT)).rejects.toThrow('duplicate');
  await sendNested(other, 'unique', 'b');
  await until('both tenants run', () => runs.length === 2);
  expect(runs.sort()).toEqual(['7 a', '7 b']);
});

test('debounce refuses a scope that a signal sets after the key was chosen', async () => {
  const { step } = await shop();
  onCleanup(signals.beforeTaskPublish.connect(({ headers }) => void (headers['Tenant'] = 'a')));
  await expect(step.applyAsync({ args: ['x'], debounce: { key: 7, wait: 1 } })).rejects.toThrow('withScope');
});

test('a limit by a header is a quota for each tenant, and a limit without by is shared', async () => {
  const { app, runs, note, as, start } = await shop();
  const gate = Promise.withResolvers<null>();
  const hold = () => (note(currentTask().name), gate.promise);
  const own = app.task('own', { limits: { concurrency: 1, by: 'header:Tenant', onBadKey: 'fail' } }, hold);
  const shared = app.task('shared', { limits: { concurrency: 1 } }, hold);
  for (const name of ['a', 'a', 'b']) await as(name, () => Promise.all([own.delay(), shared.delay()]));
  await start();
  onCleanup(() => gate.resolve(null));
  await expect((await own.delay()).get(WAIT)).rejects.toThrow('has no header Tenant');
  const limited = async () => (await app.control.listWaiting({ state: 'limited' })).tasks.length;
  await until('three run and three wait', async () => runs.length === 3 && (await limited()) === 3);
  expect(runs.sort()).toEqual(['own a', 'own b', 'shared a']);
});

test('fairBy a header lets a tenant overtake the backlog of another', async () => {
  const { app, runs, step, as, start } = await shop({ celeriacQueueLimits: { celery: { fairBy: 'header:Tenant' } } });
  const gate = Promise.withResolvers<null>();
  const blocks = app.task('blocks', () => gate.promise);
  await as('a', () => blocks.delay());
  for (const name of `${'a'.repeat(20)}b`) await as(name, () => step.delay('run'));
  const worker = await start(1);
  onCleanup(() => gate.resolve(null));
  await until('b waits for its turn', async () =>
    (await app.control.listWaiting({ state: 'limited' })).tasks.some(({ scope }) => scope?.['Tenant'] === 'b'),
  );
  gate.resolve(null);
  await worker.idle(WAIT);
  expect(runs.slice(0, 10)).toContain('run b');
});

test('keepOrder by a header holds across a retry with other headers, and across a replacement', async () => {
  const { app, runs, note, as, start } = await shop();
  const limits = { concurrency: 1, by: 'header:Tenant', keepOrder: true };
  const ordered = app.task('ordered', { bind: true, limits }, async (task, label: string) => {
    note(label);
    if (label === 'first') throw task.retry({ args: ['retry'], countdown: 0.1, headers: { other: 1 } });
    if (label === 'retry') await task.replace(app.signature('ordered', { args: ['heir'] }));
  });
  for (const label of ['first', 'second']) await as('a', () => ordered.delay(label));
  await start();
  await until('all have run', () => runs.length === 4);
  expect(runs).toEqual(['first a', 'retry a', 'heir a', 'second a']);
});

test('chains, chords and chunks stay in their scope, even on a worker that was started in another', async () => {
  const { runs, step, as, start } = await shop();
  await as('a', () => chain(step.si('1'), chord([step.si('2'), step.si('3')], step.si('4'))).applyAsync());
  await as('b', () => step.chunks([['5'], ['6']], 1).applyAsync());
  await chain(step.si('7'), step.si('8')).applyAsync();
  await as('c', start);
  await until('all have run', () => runs.length === 8);
  expect(runs.sort()).toEqual(['1 a', '2 a', '3 a', '4 a', '5 b', '6 b', '7 none', '8 none']);
});

test("a chord's unlock task passes on the scope of the parts", async () => {
  const { app, step } = await shop();
  Object.assign((await app.backend()).chords, { needsUnlockTask: true });
  await chord([step.si('part').set({ headers: { Tenant: 'a' } })], step.si('body')).applyAsync();
  const { tasks } = await app.control.listWaiting({ name: 'celery.chord_unlock' });
  expect(tasks).toMatchObject([{ scope: { Tenant: 'a' } }]);
});

test("a chord's errbacks get its scope, however its part ends", async () => {
  const { app, runs, note, step, fails, as, start } = await shop();
  const direct = app.task('direct', (_request: unknown, _error: unknown, _traceback: unknown) => note('direct'));
  const parts = {
    purged: step.si('part'),
    failed: fails.si(),
    expired: step.si('part').set({ expires: new Date(1000) }),
    unknown: app.signature('unknown'),
  };
  for (const [name, part] of Object.entries(parts)) {
    const body = step.si('body');
    body.linkError(step.si('sent'));
    body.linkError(app.signature(direct.name));
    await as(name, () => chord([part], body).applyAsync());
    if (name === 'purged') await as('operator', () => app.control.purge());
  }
  await start();
  await until('all errbacks have run', () => runs.length === 9);
  const expected = Object.keys(parts).flatMap((name) => [`direct ${name}`, `sent ${name}`]);
  expect(runs.sort()).toEqual([...expected, 'fails failed'].sort());
});

test('the API shows the scope of a message, and a rerun or requeue keeps it', async () => {
  const { app, runs, as, ask, start } = await shop({ taskDeadLetterQueue: 'failed' });
  const scope = { Tenant: 'a' };
  const id = String((await ask('/cluster/send-task', { name: 'fails', scope }))['task_id']);
  expect(await ask('/waiting')).toMatchObject({ tasks: [{ scope }] });
  expect(await app.why(id, { timeout: 0.1 })).toMatchObject({ scope });
  const worker = await start();
  await worker.idle(WAIT);
  await until('it is a dead letter', () => app.deadLetters.get(id));
  expect(await ask('/dead-letters')).toMatchObject({ dead_letters: [{ scope }] });
  expect(await ask(`/history/tasks/${id}`)).toMatchObject({ task: { scope } });
  await expect(app.history.rerun(id, { scope: { Tenant: 'b' } })).rejects.toThrow('cannot change');
  await as('b', () => app.history.rerun(id));
  await until('it is a dead letter again', () => app.deadLetters.get(id));
  await as('b', () => app.deadLetters.requeue([id]));
  await until('it has run three times', () => runs.length === 3);
  expect(runs).toEqual(['fails a', 'fails a', 'fails a']);
});

test('a rerun from a stored result is refused until the operator gives the scope', async () => {
  const { app, manager, as, ask, start, failFor } = await shop(ONLY_RESULTS);
  await start();
  const id = await failFor('a');
  await expect(as('b', () => app.history.rerun(id))).rejects.toThrow('--scope');
  await expect(manager.restartJob(id)).rejects.toThrow('does not have its scope');
  await expect(app.history.rerunAll({}, { scope: { Tenant: 'a' } })).rejects.toThrow('requires ids');
  expect(await ask('/history/rerun', { ids: [id], dry_run: true })).toMatchObject({
    sent: [],
    refused: [{ id, needs_scope: ['Tenant'] }],
  });
  expect(await ask('/history/rerun', { ids: [id], scope: { task: 'other' } })).toMatchObject({
    code: 'CELERIAC_INPUT',
  });
  for (const name of ['acme', null]) {
    expect(await ask('/history/rerun', { ids: [id], scope: { Tenant: name } })).toMatchObject({ sent: [{ id }] });
    await expect(app.asyncResult(id).get(WAIT)).rejects.toThrow(name ?? 'none');
  }
});

test('the rerun command takes a scope, and warns of lost headers if none is configured', async () => {
  const { url, app, start, failFor } = await shop(ONLY_RESULTS);
  await start();
  const id = await failFor('a');
  const main = join(import.meta.dirname, '..', '..', '..', 'dist', 'cli', 'main.js');
  const rerun = (names: string[], ...flags: string[]) => {
    const file = join(tempFolder(), 'settings.json');
    writeFileSync(file, JSON.stringify({ broker_url: url, result_backend: url, celeriac_scope_headers: names }));
    return promisify(execFile)(process.execPath, [main, '--config', file, 'tasks', 'rerun', id, ...flags]);
  };
  await rerun(['Tenant'], '--scope', '{"Tenant": "acme"}');
  await expect(app.asyncResult(id).get(WAIT)).rejects.toThrow('acme');
  expect((await rerun([])).stderr).toContain('1 task will be sent without custom headers');
});

test('a job keeps the scope in which it was created when it is resumed or restarted', async () => {
  const { app, manager, as, ask, start } = await shop();
  const id = await as('a', () => manager.createJob('step', { args: ['job'] }));
  expect(await ask(`/jobs/${id}`)).toMatchObject({ scope: { Tenant: 'a' } });
  await manager.pauseJob(id);
  const resumed = await as('b', () => manager.resumeJob(id));
  await start();
  expect(await app.asyncResult(resumed).get(WAIT)).toBe('a');
  expect(await app.asyncResult(await as('b', () => manager.restartJob(resumed))).get(WAIT)).toBe('a');
});

test('a redbeat entry that is saved within a scope must name its own', async () => {
  const { app, as } = await shop();
  const redbeat = autoClose(new RedBeat(app));
  const save = (name: string, headers = {}) => redbeat.save({ name, task: 'step', schedule: 60, options: { headers } });
  await expect(as('a', () => save('lost'))).rejects.toThrow('Give it the header "Tenant" in options.headers');
  await as('a', () => save('own', { Tenant: 'a' }));
  await as('a', () => save('shared', { Tenant: null }));
  await as(null, () => save('tenantless'));
  await save('unscoped');
  expect((await redbeat.list()).map(({ name }) => name)).toEqual(['own', 'shared', 'tenantless', 'unscoped']);
});
