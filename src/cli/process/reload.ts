/**
 * --reload, for development: the worker runs as a child; when a file of the app changes it is stopped warmly, so that what
 * runs is finished and the rest put back, and started again. A worker that does not start, say for a syntax error, is tried
 * again with the next change.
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
/** Editors write a file in several steps. */
const SETTLE_MS = 200;

/** Resolves to the exit code when a signal ended it. */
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
        else say(`reload: the worker ended with ${code ?? String(signal)}; it starts again when a file changes`);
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
    // A group of its own: Ctrl+C reaches it once, from here.
    detached: true,
    // The channel tells it that this process has died.
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  });
}

function isOwn(name: string): boolean {
  return name !== 'node_modules' && !name.startsWith('.');
}
