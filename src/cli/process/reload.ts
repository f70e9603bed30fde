/**
 * Implements `--reload` for development. The worker runs as a child process. When a file of the app changes, the worker
 * is restarted with a warm shutdown: running tasks finish and the other messages are requeued. If the worker fails to
 * start, for example because of a syntax error, it is started again on the next change.
 */
import type { ChildProcess } from 'node:child_process';
import { basename, dirname, extname, relative } from 'node:path';
import { removeEarlyStop } from './early-stop.ts';
import { EX_FAILURE } from '../base/exit-codes.ts';
import { setTimeout } from '../../util/async/timers.ts';
import { respawn } from './respawn.ts';
import { watchTree } from './watch-tree.ts';

export interface ReloadOptions {
  readonly directories: readonly string[];
  readonly log: (message: string) => void;
}

const SOURCES = new Set(['.js', '.mjs', '.cjs', '.ts', '.mts', '.cts', '.json', '.yaml', '.yml']);
/** Debounce delay for file changes, because editors write a file in several steps. */
const DEBOUNCE_MS = 200;

/** Runs and restarts the worker until a signal stops this process. Resolves to the exit code. */
export function runReloading({ directories, log }: ReloadOptions): Promise<number> {
  return new Promise((resolve) => {
    let child: ChildProcess | undefined;
    let isStopping = false;
    let isRestarting = false;
    let debounceTimer: NodeJS.Timeout | undefined;
    let watched: readonly (() => void)[] = [];

    const finish = (code: number): void => {
      clearTimeout(debounceTimer);
      for (const stop of watched) stop();
      resolve(code);
    };
    const start = (): void => {
      isRestarting = false;
      const started = startChild();
      child = started;
      started.once('exit', (code, signal) => {
        child = undefined;
        if (isStopping) finish(code ?? (signal === null ? 0 : EX_FAILURE));
        else if (isRestarting) start();
        else log(`reload: the worker exited with ${code ?? String(signal)}; it starts again when a file changes`);
      });
    };
    const restart = (file: string): void => {
      if (isStopping) return;
      log(`reload: ${file} has changed, restarting the worker`);
      if (child === undefined) start();
      else if (!isRestarting) {
        isRestarting = true;
        child.kill('SIGTERM');
      }
    };
    watched = directories.map((directory) =>
      watchTree(
        directory,
        (path) => isProjectEntry(basename(path)),
        (path) => {
          if (!SOURCES.has(extname(path))) return;
          clearTimeout(debounceTimer);
          debounceTimer = setTimeout(() => restart(relative(directory, path)), DEBOUNCE_MS);
        },
      ),
    );
    for (const signal of ['SIGTERM', 'SIGINT', 'SIGQUIT'] as const) {
      process.on(signal, () => {
        isStopping = true;
        if (child === undefined) finish(0);
        else child.kill(signal);
      });
    }
    removeEarlyStop();
    process.on('SIGHUP', () => restart('SIGHUP: nothing'));
    start();
  });
}

export function directoryOf(file: string): string {
  return dirname(file);
}

function startChild(): ChildProcess {
  return respawn('reload', {
    // Use a separate process group, so that the child receives Ctrl+C only once, forwarded by this process.
    detached: true,
    // The IPC channel lets the child detect that this process has died.
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  });
}

function isProjectEntry(name: string): boolean {
  return name !== 'node_modules' && !name.startsWith('.');
}
