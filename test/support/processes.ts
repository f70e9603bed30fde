/**
 * Runs real workers and Python programs as child processes. The fixture kills any that still run (see fixture.ts).
 */
import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { onCleanup } from './cleanup.ts';
import { until } from './until.ts';

const root = join(import.meta.dirname, '..', '..');
const pythonFolder = join(import.meta.dirname, 'python');
const running = new Set<ChildProcess>();

process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL');
});

/** `today` is Celery 5.7, and `5.6` is Celery 5.6.3. */
export type CeleryVersion = 'today' | '5.6';

const PYTHONS: Readonly<Record<CeleryVersion, readonly [variable: string, folder: string]>> = {
  today: ['CELERIAC_TEST_PYTHON', 'venv'],
  '5.6': ['CELERIAC_TEST_PYTHON_5_6', 'venv-5.6'],
};

/**
 * Returns the path of a Python with Celery installed, or undefined. In that case `npm test` prints the reason and skips
 * the suite.
 */
export function findPython(version: CeleryVersion = 'today'): string | undefined {
  const [variable, folder] = PYTHONS[version];
  const given = process.env[variable];
  if (given !== undefined && given !== '') return given;
  const own = join(root, '.cache', folder, 'bin', 'python');
  return existsSync(own) ? own : undefined;
}

export interface RunningWorker {
  readonly child: ChildProcess;
  readonly pid: number;
  /** Returns stdout and stderr so far. */
  output(): string;
  /**
   * Resolves with the exit code (null if killed by a signal) once the process has exited and `output()` is complete.
   */
  readonly ended: Promise<number | null>;
  /** Sends SIGTERM and returns `ended`. */
  stop(): Promise<number | null>;
  kill(signal?: NodeJS.Signals): Promise<void>;
}

interface Urls {
  readonly broker: string;
  readonly backend?: string;
}

function environment({ broker, backend }: Urls, more: NodeJS.ProcessEnv = {}): NodeJS.ProcessEnv {
  // The CELERIAC_TEST_* variables configure the test run. A worker must not read them as settings.
  const own = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('CELERIAC_TEST_')));
  return { ...own, INTEROP_BROKER: broker, INTEROP_BACKEND: backend ?? broker, ...more };
}

/**
 * Starts a celeriac worker from the build in dist/, or in that of another checkout, and waits until it is ready. It is
 * named `node@%h` unless `args` has `-n`. Workers that share a broker and a name log a warning when they meet.
 */
export async function startWorker(
  urls: Urls,
  options: {
    checkout?: string;
    args?: readonly string[];
    settings?: Record<string, unknown>;
    app?: string;
    env?: NodeJS.ProcessEnv;
    awaitReady?: boolean;
  } = {},
): Promise<RunningWorker> {
  const app = options.app ?? join(root, 'test', 'fixtures', 'apps', 'interop.mjs');
  const args = [
    join(options.checkout ?? root, 'dist', 'cli', 'main.js'),
    '-A',
    app,
    'worker',
    '-l',
    'info',
    '-n',
    'node@%h',
    ...(options.args ?? []),
  ];
  const env = environment(urls, { INTEROP_SETTINGS: JSON.stringify(options.settings ?? {}), ...options.env });
  return launch(process.execPath, args, env, options.awaitReady === false ? null : / ready\./);
}

/** Starts a Python worker and waits until it is ready. */
export async function startPythonWorker(
  urls: Urls,
  options: {
    args?: readonly string[];
    settings?: Record<string, unknown>;
    app?: string;
    env?: NodeJS.ProcessEnv;
    celery?: CeleryVersion;
    /** Whether the worker uses mingle and gossip. */
    hasPeers?: boolean;
  } = {},
): Promise<RunningWorker> {
  const python = findPython(options.celery) as string;
  const args = [
    '-m',
    'celery',
    '-A',
    options.app ?? 'interop_app',
    'worker',
    '-l',
    'info',
    '-n',
    'python@%h',
    ...(options.hasPeers === true ? [] : ['--without-mingle', '--without-gossip']),
    ...(options.args ?? ['-P', 'solo']),
  ];
  const env = environment(urls, {
    PYTHONPATH: pythonFolder,
    INTEROP_PY_SETTINGS: JSON.stringify(options.settings ?? {}),
    ...options.env,
  });
  return launch(python, args, env, / ready\./);
}

/** Starts Celery's beat with RedBeat, and waits until it holds the lock unless `awaitLock` is false. */
export async function startPythonBeat(
  urls: Urls,
  options: { settings: Record<string, unknown>; awaitLock?: boolean },
): Promise<RunningWorker> {
  const args = ['-m', 'celery', '-A', 'interop_app', 'beat', '-l', 'debug', '--max-interval', '1', '--pidfile='];
  const env = environment(urls, {
    PYTHONPATH: pythonFolder,
    INTEROP_PY_SETTINGS: JSON.stringify(options.settings),
  });
  const ready = options.awaitLock === false ? null : /Acquired lock/;
  return launch(findPython() as string, [...args, '-S', 'redbeat.RedBeatScheduler'], env, ready);
}

/** Runs Python code with `interop_app` imported, and parses the last line of its output as JSON. */
export async function python(
  urls: Urls,
  program: string,
  settings: Record<string, unknown> = {},
  version: CeleryVersion = 'today',
): Promise<unknown> {
  const env = environment(urls, { PYTHONPATH: pythonFolder, INTEROP_PY_SETTINGS: JSON.stringify(settings) });
  const source = `import json, sys\nfrom interop_app import *\n${program}`;
  const { stdout } = await promisify(execFile)(findPython(version) as string, ['-c', source], {
    env,
    maxBuffer: 64 * 1024 * 1024,
    timeout: 120_000,
  });
  return stdout.trim() === '' ? undefined : JSON.parse(stdout.trim().split('\n').at(-1) as string);
}

export async function launch(
  command: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv,
  ready: RegExp | null,
  stdin: 'ignore' | 'pipe' = 'ignore',
): Promise<RunningWorker> {
  const child = spawn(command, args, { env, stdio: ['pipe', 'pipe', 'pipe'], cwd: root });
  if (stdin === 'ignore') child.stdin.end();
  running.add(child);
  let output = '';
  for (const stream of [child.stdout, child.stderr]) {
    // Let the stream decode, because a chunk may end in the middle of a character.
    stream.setEncoding('utf8').on('data', (text: string) => (output += text));
  }
  const exited = once(child, 'exit').then(() => running.delete(child));
  const ended = once(child, 'close').then(([code]) => code as number | null);
  onCleanup(() => child.kill('SIGKILL') && exited);
  if (ready !== null) {
    await until(
      `a worker that is ready; it wrote:\n${output}`,
      () => {
        if (child.exitCode !== null) throw new Error(`the worker ended with ${child.exitCode}:\n${output}`);
        return ready.test(output);
      },
      120_000,
    );
  }
  return {
    child,
    pid: child.pid as number,
    output: () => output,
    ended,
    stop: () => {
      child.kill('SIGTERM');
      return ended;
    },
    kill: async (signal = 'SIGKILL') => {
      child.kill(signal);
      if (signal === 'SIGKILL') await exited;
    },
  };
}

/** Environment variables that make a worker fail unknown tasks one second after it starts, instead of fifteen. */
export const SHORT_GRACE = { CELERIAC_NEIGHBOUR_MEMORY: '1' };
