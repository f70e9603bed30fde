/**
 * Implements `--reload` for development. The worker runs as a child process. When a file of the app changes, the worker
 * is restarted with a warm shutdown: running tasks finish and the other messages are requeued. If the worker fails to
 * start, for example because of a syntax error, it is started again on the next change.
 */
import type { ChildProcess } from 'node:child_process';
import { basename, dirname, extname, relative } from 'node:path';
import { endOnTermNoMore } from './early-stop.ts';
import { EX_FAILURE } from '../base/exit-codes.ts';
import { setTimeout } from '../../util/async/timers.ts';
import { startAgain } from './respawn.ts';
import { watchTree } from './watch-tree.ts';

export interface ReloadOptions {
  readonly directories: readonly string[];
  readonly say: (sentence: string) => void;
}

const SOURCES = new Set(['.js', '.mjs', '.cjs', '.ts', '.mts', '.cts', '.json', '.yaml', '.yml']);
/** Debounce delay for file changes, because editors write a file in several steps. */
const SETTLE_MS = 200;

/** Runs and restarts the worker until a signal stops this process. Resolves to the exit code. */
export function runReloading({ directories, say }: ReloadOptions): Promise<number> {
  return new Promise((resolve) => {
    let child: ChildProcess | undefined;
    let isEnding = false;
    let isRestarting = false;
    let pause: NodeJS.Timeout | undefined;
    let watched: readonly (() => void)[] = [];

    const end = (code: number): void => {
      clearTimeout(pause);
      for (const stop of watched) stop();
      resolve(code);
    };
    const start = (): void => {
      isRestarting = false;
      const started = startChild();
      child = started;
      started.once('exit', (code, signal) => {
        child = undefined;
        if (isEnding) end(code ?? (signal === null ? 0 : EX_FAILURE));
        else if (isRestarting) start();
        else say(`reload: the worker exited with ${code ?? String(signal)}; it starts again when a file changes`);
      });
    };
    const restart = (file: string): void => {
      if (isEnding) return;
      say(`reload: ${file} has changed, restarting the worker`);
      if (child === undefined) start();
      else if (!isRestarting) {
        isRestarting = true;
        child.kill('SIGTERM');
      }
    };
    watched = directories.map((directory) =>
      watchTree(
        directory,
        (path) => isOwn(basename(path)),
        (path) => {
          if (!SOURCES.has(extname(path))) return;
          clearTimeout(pause);
          pause = setTimeout(() => restart(relative(directory, path)), SETTLE_MS);
        },
      ),
    );
    for (const signal of ['SIGTERM', 'SIGINT', 'SIGQUIT'] as const) {
      process.on(signal, () => {
        isEnding = true;
        if (child === undefined) end(0);
        else child.kill(signal);
      });
    }
    endOnTermNoMore();
    process.on('SIGHUP', () => restart('SIGHUP: nothing'));
    start();
  });
}

export function directoryOf(file: string): string {
  return dirname(file);
}

function startChild(): ChildProcess {
  return startAgain('reload', {
    // Use a separate process group, so that the child receives Ctrl+C only once, forwarded by this process.
    detached: true,
    // The IPC channel lets the child detect that this process has died.
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  });
}

function isOwn(name: string): boolean {
  return name !== 'node_modules' && !name.startsWith('.');
}
