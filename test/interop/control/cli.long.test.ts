/** celeriac's and Celery's commands have the same output and exit codes, and each sees the other's changes. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { tempFolder, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import {
  findPython,
  SHORT_GRACE,
  startPythonWorker,
  startWorker,
  type RunningWorker,
} from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const ours = [process.execPath, join(root, 'dist', 'cli', 'main.js'), '-A', 'test/fixtures/apps/interop.mjs'];
const theirs = [findPython() ?? '', '-m', 'celery', '-A', 'interop_app'];
const both = [
  ['celeriac', ours],
  ['celery', theirs],
] as const;

interface Ran {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

const server = useRedis();
let broker: string;
let folder: string;

beforeAll(() => {
  broker = server.freshDb();
  folder = tempFolder();
});

async function run(
  command: readonly string[],
  args: readonly string[],
  { input = '', env = {} }: { readonly input?: string; readonly env?: NodeJS.ProcessEnv } = {},
): Promise<Ran> {
  const [program, ...first] = [...command, ...args];
  const child = spawn(program as string, first, {
    cwd: root,
    env: {
      ...process.env,
      INTEROP_BROKER: broker,
      INTEROP_BACKEND: broker,
      PYTHONPATH: join(root, 'test', 'support', 'python'),
      ...env,
    },
  });
  let stdout = '';
  let stderr = '';
  child.stdout.on('data', (chunk: Buffer) => (stdout += chunk.toString()));
  child.stderr.on('data', (chunk: Buffer) => (stderr += chunk.toString()));
  child.stdin.end(input);
  const [code] = (await once(child, 'close')) as [number | null];
  return { code, stdout, stderr };
}

function worker(options: Parameters<typeof startWorker>[1] = {}): Promise<RunningWorker> {
  return startWorker({ broker }, options);
}

const ID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}\n$/u;

describe('output and exit codes of the CLI', () => {
  test('call, purge, list bindings and usage errors have the same output and exit codes as in Celery', async () => {
    const scripts: readonly (readonly string[])[] = [
      ['call', 'tasks.add', '-a', '[2, 2]', '--queue', 'away'],
      ['call', 'tasks.add', '-a', '[2, 2]', '-k', '{"z": 1}', '--queue', 'away', '--expires', '60'],
      ['purge', '-f', '-Q', 'away,other'],
      ['purge', '-f', '-Q', 'away', '-X', 'other'],
      ['purge', '-f', '-Q', 'away', '-X', 'away'],
      ['list', 'bindings'],
      ['call'],
      ['call', 'tasks.add', '-a', '{}'],
      ['call', 'tasks.add', '-k', '[1'],
      ['call', 'tasks.add', '--eta', 'soon'],
      ['no-such-command'],
      ['list'],
      [],
    ];
    const results: unknown[] = [];
    for (const [, command] of both) {
      const rows: unknown[] = [];
      for (const args of scripts) {
        const { code, stdout } = await run(command, args);
        const isHelp = args.length === 0;
        rows.push([args.join(' '), code, isHelp ? stdout.startsWith('Usage') : stdout.replace(ID, 'an id')]);
      }
      results.push(rows);
    }
    expect(results[0]).toEqual(results[1]);
    expect(results[0]).toContainEqual(['purge -f -Q away,other', 0, 'Purged 2 messages from 2 known task queues.\n']);
    // Two dozen programs are started, one after the other.
  }, 900_000);

  test('purge asks for confirmation; declining exits with 1 and keeps the messages', async () => {
    for (const [, command] of both) {
      await run(command, ['call', 'tasks.add', '--queue', 'asked']);
      const refused = await run(command, ['purge', '-Q', 'asked'], { input: 'n\n' });
      expect([refused.code, refused.stderr]).toEqual([1, 'Aborted!\n']);
      expect(refused.stdout).toContain('This will remove all tasks from queue: asked.\n');
      const agreed = await run(command, ['purge', '-Q', 'asked'], { input: 'y\n' });
      expect([agreed.code, agreed.stdout.trim().split('\n').at(-1)]).toEqual([
        0,
        expect.stringMatching(/Purged 1 message from 1 known task queue\.$/u),
      ]);
    }
  });

  test('the result command prints values as Celery does, and exits with 1 for a failed task', async () => {
    await worker();
    for (const value of ['"text"', '[1, null, {"a": true}]', 'null', '1.5']) {
      const { stdout } = await run(ours, ['call', 'tasks.echo', '-a', `[${value}]`]);
      const id = stdout.trim();
      const [mine, python] = [await run(ours, ['result', id]), await run(theirs, ['result', id])];
      expect([mine.code, mine.stdout]).toEqual([python.code, python.stdout]);
    }
    const id = (await run(theirs, ['call', 'tasks.fail', '-a', '["no"]'])).stdout.trim();
    const [mine, python] = [await run(ours, ['result', id]), await run(theirs, ['result', id])];
    expect([mine.code, python.code]).toEqual([1, 1]);
    expect(mine.stderr).toContain('ValueError');
    const trace = await run(ours, ['result', id, '--traceback']);
    expect([trace.code, trace.stdout]).toEqual([0, (await run(theirs, ['result', id, '--traceback'])).stdout]);
    // The JSON has both Celery's field names and those of celeriac's first release.
    expect(JSON.parse((await run(ours, ['result', id, '--json'])).stdout)).toMatchObject({
      status: 'FAILURE',
      task_id: id,
      date_done: expect.any(String),
    });
    expect(await run(ours, ['result', 'no-such-id', '--timeout', '0.2'])).toMatchObject({ code: 1 });
  });

  test('call and purge succeed without -A, but worker exits with a usage error', async () => {
    const bare = [...ours.slice(0, 2), '-b', broker, '--result-backend', broker];
    const { stdout } = await run(bare, ['call', 'tasks.echo', '--queue', 'bare', '--json']);
    expect(JSON.parse(stdout)).toEqual({ task_id: expect.stringMatching(/^[\da-f-]{36}$/u) });
    expect((await run(bare, ['purge', '-f', '-Q', 'bare'])).stdout).toBe('Purged 1 message from 1 known task queue.\n');
    const none = await run(ours.slice(0, 2), ['worker']);
    expect([none.code, none.stderr]).toEqual([2, expect.stringContaining('no app given')]);
  });

  test('the report command shows the settings and hides secrets', async () => {
    const { code, stdout } = await run(ours, ['report'], {
      env: {
        INTEROP_SETTINGS: JSON.stringify({ redis_password: 'hush-1', task_acks_late: true }),
        CELERY_RESULT_BACKEND: 'redis://user:hush-2@localhost:1/3',
      },
    });
    expect(code).toBe(0);
    expect(stdout).toContain('task_acks_late: true');
    expect(stdout).toContain('redis://user:**@localhost:1/3');
    expect(stdout).not.toMatch(/hush/u);
  });
});

describe('the worker as a process', () => {
  // The expected messages and exit codes come from a Python worker in the same test.
  test.each([
    ['TERM', ['SIGTERM']],
    ['INT', ['SIGINT']],
    ['QUIT', ['SIGQUIT']],
  ] as const)(
    'on %s, a worker prints the same messages and exits with the same code as in Celery',
    async (_name, signals) => {
      const said: unknown[] = [];
      for (const start of [() => worker(), () => startPythonWorker({ broker }, { args: ['-P', 'solo'] })]) {
        const started = await start();
        for (const signal of signals) await started.kill(signal);
        const code = await started.ended;
        const words = started
          .output()
          .split('\n')
          .filter((line) => line.startsWith('worker: '));
        said.push([code, words]);
      }
      expect(said[0]).toEqual(said[1]);
    },
  );

  test('a worker reads options from CELERY_WORKER_* variables, and accepts settings as trailing arguments', async () => {
    const started = await worker({
      env: { CELERY_WORKER_QUEUES: 'varied', CELERY_WORKER_HOSTNAME: 'unused@%h', CELERY_WORKER_CONCURRENCY: '7' },
      args: ['prefetch_multiplier=3'],
    });
    expect(started.output()).toContain('.> varied ');
    expect(started.output()).toContain('.> concurrency: 7 (async)');
    // The command line overrides the environment.
    expect(started.output()).toContain('node@');
    expect(await started.stop()).toBe(0);
  });

  test.each([
    [['-P', 'turbo'], 2, 'unknown pool "turbo" (-P, worker_pool); known: async, solo, threads, prefork'],
    [['-B', '--scheduler', 'other'], 1, 'beat_scheduler: there is no "other"'],
    [['--autoscale', '10,3,1'], 2, 'It must be one or two whole numbers: MAX,MIN.'],
    [['-P', 'solo', '--autoscale', '10,3'], 2, 'pool solo has one slot'],
    [['--health-port', '99999'], 2, 'It must be a port, 0 to 65535.'],
    [['--conc', '3'], 2, "unknown option '--conc'"],
    [['-c', 'many'], 2, 'It must be a whole number from 0.'],
    [['worker_prefetch_multiplyer=2'], 2, 'did you mean "worker_prefetch_multiplier"?'],
    [['-l', 'loud'], 2, 'It must be one of debug, info'],
  ])('the worker command rejects the arguments %j', async (args, code, message) => {
    const ran = await run(ours, ['worker', ...args]);
    expect([ran.code, ran.stderr]).toEqual([code, expect.stringContaining(message)]);
  });

  test('a pidfile prevents a second worker from starting, and is removed on shutdown', async () => {
    const pidfile = join(folder, '%n.pid');
    const first = await worker({ args: ['--pidfile', pidfile] });
    const path = join(folder, 'node.pid');
    expect(readFileSync(path, 'utf8')).toBe(`${first.pid}\n`);
    for (const [, command] of both) {
      const second = await run(command, ['worker', '-n', 'node@%h', '--pidfile', pidfile]);
      expect(second.code).toBe(73);
      expect(second.stderr).toContain(`already exists.\nSeems we're already running? (pid: ${first.pid})`);
    }
    expect(await first.stop()).toBe(0);
    expect(existsSync(path)).toBe(false);
  });

  test('--detach runs the worker in the background with a pidfile and a log file, until SIGTERM', async () => {
    const [pidfile, log] = [join(folder, 'detached.pid'), join(folder, 'detached.log')];
    const ran = await run(ours, [
      'worker',
      '-D',
      '--pidfile',
      pidfile,
      '-f',
      log,
      '-l',
      'info',
      '-Q',
      'detached',
      '--umask',
      '077',
    ]);
    expect(ran).toEqual({ code: 0, stdout: '', stderr: '' });
    await until('it is ready', () => existsSync(log) && readFileSync(log, 'utf8').includes(' ready.'));
    const pid = Number(readFileSync(pidfile, 'utf8'));
    // Files that the worker creates are private. The log file already existed.
    expect(statSync(pidfile).mode & 0o077).toBe(0);
    const { stdout } = await run(ours, ['call', 'tasks.add', '-a', '[2, 2]', '--queue', 'detached']);
    expect((await run(ours, ['result', stdout.trim()])).stdout).toBe('4\n');
    process.kill(pid, 'SIGTERM');
    await until('it has ended', () => !existsSync(pidfile));
  });

  test('--purge deletes queued messages before the worker starts', async () => {
    for (let i = 0; i < 3; i++) await run(ours, ['call', 'tasks.add', '--queue', 'stale', '--priority', '9']);
    const started = await worker({ args: ['--purge', '-Q', 'stale'] });
    expect(started.output()).toContain('purge: Erased 3 messages from the queue.\n');
    expect(started.output()).not.toContain(' received');
  });

  test('--statedb preserves revoked ids across a restart', async () => {
    // Turn off the revoke store in Redis, which would also make this test pass.
    const args = ['-S', join(folder, '%n.state'), 'celeriac_revoked_store=no', '-Q'];
    // The first worker does not get the message, or it would discard it at once.
    const first = await worker({ args: [...args, 'other'] });
    const { stdout } = await run(ours, [
      'call',
      'tasks.add',
      '-a',
      '[1, 1]',
      '--queue',
      'revoking',
      '--countdown',
      '3600',
    ]);
    const id = stdout.trim();
    await run(theirs, ['control', 'revoke', id]);
    await until('the revoke is known', () => first.output().includes('flagged as revoked'));
    expect(await first.stop()).toBe(0);
    const second = await worker({ args: [...args, 'revoking'] });
    await until('the task is discarded', () => second.output().includes(`Discarding revoked task: tasks.add[${id}]`));
  });

  test("a task's console and logger output is logged as JSON with --log-format json", async () => {
    const app = join(folder, 'printing.mjs');
    writeFileSync(
      app,
      `import { Celeriac } from ${JSON.stringify(join(root, 'dist', 'index.js'))};
       export const app = new Celeriac('printing', { brokerUrl: process.env.INTEROP_BROKER });
       app.task('tasks.print', { bind: true }, (task) => { console.log('one\\ntwo'); task.logger.info('told'); });`,
    );
    const started = await worker({ app, args: ['-Q', 'printed', '--log-format', 'json'] });
    const { stdout } = await run(ours, ['call', 'tasks.print', '--queue', 'printed']);
    await until('the task has ended', () => started.output().includes('succeeded'));
    const lines = started
      .output()
      .split('\n')
      .filter((line) => line.startsWith('{'))
      .map((line) => JSON.parse(line) as Record<string, unknown>);
    expect(lines).toContainEqual(expect.objectContaining({ level: 'WARNING', message: 'two' }));
    expect(lines).toContainEqual(
      expect.objectContaining({ message: 'told', task_id: stdout.trim(), task_name: 'tasks.print' }),
    );
  });

  test('log lines about a task include its id and name, and celeriac_hide_arguments hides its arguments', async () => {
    const started = await worker({
      args: ['-Q', 'quiet', '--log-format', 'json', 'celeriac_hide_arguments=yes'],
      env: { ...SHORT_GRACE, CELERIAC_TASK_LOG_LEVEL: 'error' },
    });
    const env = { CELERIAC_HIDE_ARGUMENTS: '1' };
    const { stdout } = await run(ours, ['call', 'tasks.echo', '-a', '["s3cret"]', '--queue', 'quiet'], { env });
    const unknown = await run(ours, ['call', 'tasks.none', '-a', '["s3cret"]', '--queue', 'quiet'], { env });
    const late = await run(ours, ['call', 'tasks.echo', '--expires', '2000-01-01T00:00:00Z', '--queue', 'quiet'], {
      env,
    });
    await until('all are done', () =>
      ['succeeded', 'unregistered', 'revoked'].every((word) => started.output().includes(word)),
    );
    expect(started.output()).not.toContain('s3cret');
    expect(started.output()).not.toContain(Buffer.from('["s3cret"]').toString('base64').slice(4, 12));
    const lines = started
      .output()
      .split('\n')
      .filter((line) => line.startsWith('{'))
      .map((line) => JSON.parse(line) as Record<string, unknown>);
    const id = stdout.trim();
    for (const message of [/received$/u, /succeeded in .*: \.\.\.$/u]) {
      expect(lines).toContainEqual(
        expect.objectContaining({ task_id: id, task_name: 'tasks.echo', message: expect.stringMatching(message) }),
      );
    }
    for (const given of [id, late.stdout.trim()]) {
      const caused = lines.filter(({ message }) => String(message).includes(given));
      expect(caused.length).toBeGreaterThan(0);
      const names = { task_id: given, task_name: 'tasks.echo', correlation_id: given };
      expect(caused).toEqual(caused.map((line) => ({ ...line, ...names })));
    }
    expect(lines).toContainEqual(expect.objectContaining({ level: 'ERROR', task_id: unknown.stdout.trim() }));
  });

  test('--reload: a changed file restarts the worker, and the running task is finished first', async () => {
    const app = join(folder, 'reloaded', 'tasks.mjs');
    const done = join(folder, 'done');
    const gate = closedGate();
    const source = (version: number): string => `
      import { appendFileSync, existsSync, writeFileSync } from 'node:fs';
      import { setTimeout as sleep } from 'node:timers/promises';
      import { Celeriac } from ${JSON.stringify(join(root, 'dist', 'index.js'))};
      export const app = new Celeriac('reloaded', { brokerUrl: process.env.INTEROP_BROKER });
      app.task('tasks.version', async (gate) => {
        writeFileSync(gate + '.begun', '');
        while (!existsSync(gate)) await sleep(10);
        appendFileSync(${JSON.stringify(done)}, 'v${version}\\n');
      });`;
    mkdirSync(join(folder, 'reloaded'));
    writeFileSync(app, source(1));
    const started = await worker({ app, args: ['--reload', '-Q', 'reloading'] });
    const call = (): Promise<Ran> =>
      run(ours, ['call', 'tasks.version', '-a', JSON.stringify([gate.path]), '--queue', 'reloading']);
    await call();
    await until('the first task runs', () => gate.hasBegun());
    writeFileSync(app, source(2));
    await until('it is to restart', () => started.output().includes('restarting the worker'));
    gate.open();
    await until('it restarts', () => started.output().split(' ready.').length >= 3);
    expect(readFileSync(done, 'utf8')).toBe('v1\n');
    await call();
    await until('the second has run', () => readFileSync(done, 'utf8') === 'v1\nv2\n');

    writeFileSync(app, 'not JavaScript');
    await until('it says that it waits', () => started.output().includes('it starts again when a file changes'));
    writeFileSync(app, source(3));
    await until('it is back', () => started.output().split(' ready.').length >= 4);
    expect(await started.stop()).toBe(0);
  });
});
