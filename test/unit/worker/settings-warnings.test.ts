/** Errors in lazily read settings are detected when a command starts. */
import { totalmem } from 'node:os';
import { expect, jest, test } from '@jest/globals';
import { settingsWarnings, timeZoneWarning } from '../../../src/worker/settings-warnings.ts';
import { resolveConfig, type Settings } from '../../../src/config/config.ts';
import { watchForSecondApps } from '../../../src/client/second-apps.ts';
import { Celeriac } from '../../../src/index.ts';

function warningsOf(settings: Settings): Promise<string[]> {
  const app = new Celeriac('warned', settings);
  app.configure({ env: {} });
  app.task('tasks.add', (x: number, y: number) => x + y);
  return settingsWarnings(app);
}

const NO_TASKS = 'Until this is fixed, no task can be sent';

test.each<[Record<string, unknown>, string]>([
  [
    { task_routes: { 'tasks.add': 5 } },
    `task_routes (the app), "tasks.add": a route is a queue's name or a dict with queue, routing_key ..., not 5. ${NO_TASKS}`,
  ],
  [
    { task_routes: { 'tasks.*': { queu: 'a' } } },
    `task_routes (the app), "tasks.*": a route has no field "queu", did you mean "queue"? ${NO_TASKS}`,
  ],
  [
    {
      task_queues: ['mails'],
      task_create_missing_queues: false,
      task_default_queue: 'mails',
      task_routes: { 'tasks.add': { queue: 'mials' } },
    },
    'task_routes (the app): unknown queue "mials" (known: mails), did you mean "mails"?',
  ],
  [{ task_queues: { a: { exchang: 'b' } } }, 'task_queues (the app): queue "a": unknown field "exchang"'],
  [
    { task_create_missing_queue_exchange_type: 'dirct' },
    'task_create_missing_queue_exchange_type (the app): unknown exchange type "dirct"',
  ],
  [{ task_annotations: { 'tasks.add': { rate_limt: 1 } } }, 'unknown option "rateLimt" (did you mean "rateLimit"?)'],
  [{ accept_content: ['jsno'] }, 'accept_content (the app): unknown serializer "jsno"'],
  [{ task_serializer: 'jsno' }, 'task_serializer (the app): unknown serializer "jsno"'],
  [{ event_serializer: 'jsno' }, 'event_serializer (the app): unknown serializer "jsno"'],
  [{ result_serializer: 'jsno' }, 'result_serializer (the app): unknown serializer "jsno"'],
  [{ task_compression: 'gzp' }, 'task_compression (the app): unknown compression "gzp"'],
  [{ task_default_rate_limit: '10/min' }, 'task_default_rate_limit (the app): a rate limit must be'],
  [{ task_default_rate_limit: '10 per hour' }, 'write 10/h'],
])('the settings %j produce a warning', async (settings, message) => {
  expect(await warningsOf(settings)).toEqual([expect.stringContaining(message)]);
});

test('valid settings and router functions produce no warnings', async () => {
  const settings: Settings = {
    task_routes: [
      () => {
        throw new Error('a router is not asked before there is a task');
      },
      { 'tasks.*': { queue: 'mails' } },
    ],
    task_queues: ['mails'],
    task_create_missing_queues: false,
    task_default_queue: 'mails',
    task_compression: 'gzip',
    task_default_rate_limit: '10/m',
    task_annotations: { 'tasks.add': { rate_limit: '10/m' } },
  };
  expect(await warningsOf(settings)).toEqual([]);
});

test('warnings from loading the settings come before those about lazily read settings', async () => {
  const settings = { broker_transport_options: { visibility_timeot: 1 }, task_serializer: 'jsno' };
  expect(await warningsOf(settings)).toEqual([
    expect.stringContaining('did you mean "visibility_timeout"?'),
    expect.stringContaining('task_serializer'),
  ]);
});

test('unknown queue fields and Python modules in imports each produce one warning and no error', async () => {
  const settings = {
    task_queues: [
      { name: 'a', priority: 1 },
      { name: 'b', priority: 2 },
    ],
    imports: ['shop.tasks', 'mails'],
  };
  expect(await warningsOf(settings)).toEqual([
    'task_queues (the app): these fields are unknown and ignored: "priority"',
    'imports and include: these modules do not exist here, and are skipped as Python modules: "shop.tasks", "mails"',
  ]);
  await expect(new Celeriac('shared', settings).loadTasks()).resolves.toBeUndefined();
});

test.each(['./shop/tasks', 'tasks.mjs', 'my-package'])(
  'loading tasks fails if the imports setting names the missing module %s',
  async (module) => {
    await expect(new Celeriac('own', { imports: [module] }).loadTasks()).rejects.toThrow(
      `imports (the app): ${module}: there is no such module`,
    );
  },
);

test('worker_max_memory_per_child far above the memory of the machine gets a warning that names the unit', async () => {
  expect(await warningsOf({ worker_max_memory_per_child: totalmem() })).toEqual([
    expect.stringMatching(
      /^worker_max_memory_per_child .* KiB, but this machine has \d+ KiB\. A number counts in KiB/u,
    ),
  ]);
  expect(await warningsOf({ worker_max_memory_per_child: 524_288 })).toEqual([]);
});

test("only a timezone whose offset differs from the process' causes a warning, which names TZ", () => {
  const warningFor = (timezone: string | null, now = new Date()): string | undefined =>
    timeZoneWarning(resolveConfig({ module: { timezone } }), now);
  expect(warningFor('Asia/Kolkata')).toMatch(/is Asia\/Kolkata, but .* in America\/New_York\. .* TZ=Asia\/Kolkata$/u);
  expect(warningFor('UTC')).toContain('TZ=UTC');
  expect([warningFor(null), warningFor('America/New_York'), warningFor('America/Toronto')].join('')).toBe('');
  expect(warningFor('America/Panama', new Date('2026-01-01'))).toBeUndefined();
  expect(warningFor('America/Panama', new Date('2026-07-01'))).toContain('TZ=America/Panama');
});

test.each([
  ['the same name', 'shop', ['own'], ['a'], 'these tasks: a.'],
  [
    'another name, and all its tasks',
    'mails',
    [],
    ['a', 'b', 'c', 'd', 'e', 'f', 'g'],
    'these tasks: a, b, c, d, e and 2 more.',
  ],
  ['another name, beside tasks for the first', 'billing', ['own'], ['a'], null],
  ['only tasks that the first has too', 'shop', ['a'], ['a'], null],
])(
  'a task module that creates a second app with %s is reported if it costs tasks',
  async (_what, name, own, others, text) => {
    const app = new Celeriac('shop');
    app.configure({ env: {} });
    await watchForSecondApps(app, '-I ./mails', async () => {
      const second = new Celeriac(name);
      for (const task of own) app.task(task, () => null);
      for (const task of others) second.task(task, () => null);
    });
    new Celeriac('shop').task('of an app that no task module has created', () => null);
    expect(await settingsWarnings(app)).toEqual(text === null ? [] : [expect.stringContaining(text)]);
  },
);

test.each([
  [['resumeFrom'], ['resume_from']],
  [['resumeFromCheckpoint'], ['resume_from_checkpoint']],
  [['resume_from_checkpoint'], []],
  [['resumeFrom', 'resume_from_checkpoint'], []],
])("the parameters %j get a warning that suggests the checkpoint's names %j", async (params, names) => {
  const app = new Celeriac('warned');
  app.configure({ env: {} });
  app.task('rows', { params }, () => null);
  expect(await settingsWarnings(app)).toEqual(
    names.map((name) => expect.stringMatching(`^task "rows": the parameter ${params[0]} does not .* name it ${name}$`)),
  );
});

test.each([
  [{ REDIS_URL: 'redis://localhost:6379/0' }, ' is redis://localhost:6379/0. '],
  [{ REDIS_HOST: 'cache' }, ' is redis://cache:6379/0. '],
  [{}, 'lacks a setting'],
  [{ REDIS_URL: 'redis://cache', CELERY_BROKER_URL: 'redis://broker' }, 'lacks a setting'],
])('with the variables %j, the warning of a missing CELERY_RESULT_BACKEND says "%s"', async (env, text) => {
  const replaced = jest.replaceProperty(process, 'env', env);
  const app = new Celeriac('warned', { celeriac_required_variables: ['CELERY_RESULT_BACKEND'] });
  const warnings = await settingsWarnings(app).finally(() => replaced.restore());
  expect(warnings).toContainEqual(expect.stringContaining(text));
});

test("a scope header with a name of Celery's causes a warning", async () => {
  expect(await warningsOf({ celeriacScopeHeaders: ['tenant', 'group'] })).toEqual([
    expect.stringContaining(`"group" is one of Celery's own headers`),
  ]);
});
