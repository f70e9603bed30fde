/**
 * Compares the output and exit codes of `celeriac status`, `inspect` and `control` with Celery's, against the same
 * Python worker. Also compares the two control clients.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { Celeriac } from '../../../src/app/app.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { findPython, python, startPythonWorker } from '../../support/processes.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const ours = [process.execPath, join(root, 'dist', 'cli', 'main.js'), '-A', 'test/fixtures/apps/interop.mjs'];

interface Ran {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

const server = useRedis();
let broker: string;
let node: string;

beforeAll(async () => {
  broker = server.freshDb();
  const worker = autoClose(
    await startPythonWorker({ broker }, { args: ['-c', '1'], settings: { task_default_rate_limit: '7/m' } }),
  );
  node = /(python@\S+) ready/u.exec(worker.output())?.[1] ?? '';
});

function run(command: readonly string[], args: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<Ran> {
  const [program = '', ...first] = [...command, ...args];
  return new Promise((resolve) => {
    const options = {
      cwd: root,
      env: {
        ...process.env,
        INTEROP_BROKER: broker,
        INTEROP_BACKEND: broker,
        PYTHONPATH: join(root, 'test', 'support', 'python'),
        ...env,
      },
    };
    execFile(program, first, options, (error, stdout, stderr) => {
      resolve({ code: error === null ? 0 : Number(error.code), stdout, stderr });
    });
  });
}

/** Masks numbers, because counters and clocks change between two requests. */
const steady = (text: string): string => text.replace(/\d+(\.\d+)?/gu, '0');

const commands: readonly (readonly [args: readonly string[], code: number])[] = [
  [['status'], 0],
  [['inspect', 'ping'], 0],
  [['-q', 'inspect', 'ping'], 0],
  [['inspect', 'registered', 'rate_limit', 'acks_late'], 0],
  [['inspect', 'registered', 'max_retries', '--json'], 0],
  [['inspect', 'active'], 0],
  [['inspect', 'conf'], 0],
  [['inspect', 'conf', 'maybe'], 1],
  [['inspect', 'stats'], 0],
  [['inspect', 'active_queues', '-j'], 0],
  [['inspect', 'memsample'], 0],
  [['inspect', 'report'], 0],
  [['inspect', 'ping', '-d', 'nobody@nowhere', '-t', '0.2'], 69],
  [['inspect', 'nothing'], 2],
  [['control', 'rate_limit', 'tasks.add', '5/m'], 0],
  [['control', 'rate_limit', 'tasks.add'], 0],
  [['control', 'rate_limit', 'tasks.none', '5/m', '--json'], 0],
  [['control', 'rate_limit', 'a', 'b', 'c'], 2],
  [['control', 'revoke', 'one'], 0],
  [['control', 'revoke_by_stamped_headers', 'a=b'], 0],
  [['control', 'terminate', 'SIGKILL', 'one', 'two'], 0],
  [['control', 'add_consumer', 'celery', 'celery', 'direct', 'celery'], 0],
  [['control', 'heartbeat', '-j'], 0],
  [['inspect', '--list'], 0],
];
/** Addresses the worker by name, so that the command returns after its reply instead of waiting for more. */
const addressed = ([args, code]: (typeof commands)[number]): readonly string[] =>
  code === 0 ? [...args, '-d', node, '-t', '60'] : args;

/** The commands that only the test app and celeriac define. */
const OWN = ['limits', 'no_data', 'queue_age'];

describe('remote control commands', () => {
  let theirs: Ran[];

  beforeAll(async () => {
    const script = join(root, 'test', 'support', 'python', 'run_commands.py');
    const { stdout } = await run([findPython() ?? '', script], [JSON.stringify(commands.map(addressed))]);
    theirs = JSON.parse(stdout) as Ran[];
  });

  // Skip the last command: Celery describes its commands differently.
  test.each(commands.slice(0, -1))("the command %j matches Celery's output and exit code", async (...command) => {
    const [args, code] = command;
    const at = commands.findIndex((each) => each[0] === args);
    const [mine, python] = [await run(ours, addressed(command)), theirs[at] as Ran];
    // A value of the wrong type causes a traceback in Celery, and a usage error in celeriac.
    expect([mine.code, python.code]).toEqual([code === 1 ? 2 : code, code]);
    expect(steady(mine.stdout)).toBe(steady(python.stdout));
    const last = (text: string): string | undefined => text.trimEnd().split('\n').at(-1);
    if (code === 69) expect(mine.stderr).toBe(python.stderr);
    if (code === 2)
      expect(last(mine.stderr)?.replace(/\b(limits?|no_data|queue_age), /gu, '')).toBe(last(python.stderr));
  });

  test('status --json prints only JSON, unlike in Celery', async () => {
    const { code, stdout } = await run(ours, ['status', '--json', '-d', node, '-t', '60']);
    expect([code, JSON.parse(stdout)]).toEqual([0, { [node]: { ok: 'pong' } }]);
  });

  test('status exits with 69 and prints the reason if the broker is unreachable', async () => {
    const env = { INTEROP_BROKER: 'redis://127.0.0.1:1/0' };
    const { code, stderr } = await run(ours, ['status'], env);
    expect([code, stderr]).toEqual([
      69,
      expect.stringMatching(/^Error: Could not connect to the message broker\..* Reason: /u),
    ]);
  });

  test("inspect --list shows Celery's commands and the custom ones", async () => {
    const { stdout } = await run(ours, ['inspect', '--list', '--json']);
    const names = (JSON.parse(stdout) as { readonly name: string }[]).map(({ name }) => name);
    const listed = (theirs.at(-1) as Ran).stdout;
    const theirNames = [...listed.matchAll(/^ {2}([a-z_]+)/gmu)].map(([, name]) => name);
    expect(names).toEqual([...theirNames, ...OWN].sort());
  });
});

describe('the control client', () => {
  test("celeriac's and Celery's clients get identical replies from a Python worker", async () => {
    const app = autoClose(new Celeriac('beside', { brokerUrl: broker }));
    const inspect = app.control.inspect({ destination: [node], timeout: 60 });
    const mine = await Promise.all([
      inspect.ping(),
      inspect.registered(),
      inspect.activeQueues(),
      inspect.conf(),
      inspect.queryTask('no-such-id'),
      inspect.scheduled(),
      inspect.reserved(),
      app.control.rateLimit('tasks.echo', '7/m', { destination: [node], reply: true, timeout: 60 }),
      app.control.broadcast('no_such_command', {}, { destination: [node], reply: true, timeout: 60 }),
    ]);
    const python_ = await python(
      { broker },
      `i = app.control.inspect(destination=[${JSON.stringify(node)}], timeout=60)
d = dict(destination=[${JSON.stringify(node)}], reply=True, timeout=60)
print(json.dumps([i.ping(), i.registered(), i.active_queues(), i.conf(), i.query_task('no-such-id'), i.scheduled(),
  i.reserved(), app.control.rate_limit('tasks.echo', '7/m', **d), app.control.broadcast('no_such_command', **d)]))`,
    );
    expect(mine).toEqual(python_);
  });
});
