/**
 * Implements `worker --reload` and `dev`. Services run as child processes, and this process never loads the app. When a
 * file that the app has loaded changes, they are restarted with a warm shutdown: running tasks finish and the other
 * messages are requeued. If a service fails, for example because of a syntax error, it starts again on the next change.
 */
import type { ChildProcess } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative, resolve } from 'node:path';
import { envFileReloader } from '../../config/env-file.ts';
import { ConfigError } from '../../errors.ts';
import { pause } from '../../util/async/sleep.ts';
import { JOURNAL_VARIABLE } from '../../util/system/loaded-files.ts';
import { STOP_SIGNALS } from '../../util/system/process-signals.ts';
import { deferSignalHandlers, onSignal } from '../../util/system/signal-handlers.ts';
import { EX_FAILURE, EX_OK } from '../base/exit-codes.ts';
import { print, warn } from '../base/printing.ts';
import { removeEarlyStop } from './early-stop.ts';
import { FollowedFiles } from './followed-files.ts';
import { READY } from './reload-child.ts';
import { respawn } from './respawn.ts';
import { REPEATED_WITHIN_MS, runAppHandlers } from './signalled.ts';

export interface Service {
  readonly name: string;
  /** The arguments of `celeriac`. @defaultValue those of this process */
  readonly args?: readonly string[];
}

export interface ReloadOptions {
  /** Each service starts when the previous one is ready. They stop in reverse order. */
  readonly services: readonly Service[];
  /** The absolute path of `--env-file`, which is read again for each start. */
  readonly envFile: string | undefined;
  /** Called each time all services are ready. */
  readonly onReady?: () => void;
  /** Whether to exit with 0 after a single Ctrl+C. A worker exits with 1 then, as in Celery. @defaultValue false */
  readonly succeedsOnInterrupt?: boolean;
}

interface RunningService {
  readonly child: ChildProcess;
  /** Resolves to the exit code, or to the signal that ended the process. */
  readonly exited: Promise<number | string>;
  /** True once the service has been told to stop. */
  isStopping: boolean;
}

const POLL_INTERVAL_MS = 200;

/** Runs and restarts the services until a signal stops this process. Resolves to the exit code. */
export async function runReloading(options: ReloadOptions): Promise<number> {
  const folder = mkdtempSync(join(tmpdir(), 'celeriac-reload-'));
  process.on('exit', () => rmSync(folder, { recursive: true, force: true }));
  const exitCode = await new Reloader(options, join(folder, 'journal')).run();
  await runAppHandlers(exitCode);
  return exitCode;
}

class Reloader {
  readonly #options: ReloadOptions;
  readonly #journal: string;
  readonly #readVariables: () => NodeJS.ProcessEnv;
  readonly #running: RunningService[] = [];
  #isExiting = false;
  #exitCode: number | undefined;
  #hasHangup = false;
  #hasRestarted = false;
  #interruptedAt = -Infinity;
  /** True if one Ctrl+C is stopping the services, and no further signal has forced a cold shutdown. */
  #isWarmInterrupt = false;

  constructor(options: ReloadOptions, journal: string) {
    this.#options = options;
    this.#journal = journal;
    this.#readVariables =
      options.envFile === undefined
        ? () => ({})
        : envFileReloader(options.envFile, process.env, (warning) => warn(`Warning: ${warning}`));
  }

  async run(): Promise<number> {
    for (const signal of ['SIGTERM', 'SIGINT', 'SIGQUIT'] as const) onSignal(signal, () => this.#exit(signal));
    onSignal('SIGHUP', () => (this.#hasHangup = true));
    removeEarlyStop();
    // A library preloaded with `node --import` may have installed a signal handler that exits this process before its
    // children have stopped. Postpone such handlers until after the shutdown. The empty callback suppresses the warning
    // about this, because the children log the same one.
    deferSignalHandlers(STOP_SIGNALS, () => undefined);
    // Also restart when package.json or the env file changes. Without `--env-file`, watch `.env`, because many apps
    // load that file themselves.
    const settingsFiles = ['package.json', this.#options.envFile ?? '.env'].map((file) => resolve(file));
    while (!this.#isExiting) {
      const files = new FollowedFiles(this.#journal, settingsFiles);
      this.#hasHangup = false;
      this.#start(this.#options.services, files);
      const reason = await this.#nextRestart(files);
      if (reason !== undefined) print(`reload: ${reason}, restarting the worker`);
      await this.#stopAll();
      files.close();
      this.#hasRestarted = true;
    }
    return this.#exitCode ?? EX_OK;
  }

  /** Waits for a reason to restart. Resolves to undefined if this process is exiting instead. */
  async #nextRestart(files: FollowedFiles): Promise<string | undefined> {
    for (;;) {
      await pause(POLL_INTERVAL_MS);
      const file = await files.findChange();
      if (this.#isExiting) return undefined;
      if (this.#hasHangup) return 'received SIGHUP';
      if (file !== undefined) return `${relative(process.cwd(), file)} has changed`;
    }
  }

  #start([service, ...later]: readonly Service[], files: FollowedFiles): void {
    if (service === undefined) {
      this.#options.onReady?.();
      return;
    }
    const child = this.#spawn(service);
    if (child === undefined) return;
    const exited = new Promise<number | string>((done) => {
      child.once('exit', (code, signal) => done(code ?? String(signal)));
      child.once('error', (error) => done(error.message));
    });
    const running: RunningService = { child, exited, isStopping: false };
    this.#running.push(running);
    let isReady = false;
    child.on('message', (message) => {
      if (message !== READY) return;
      isReady = true;
      if (!running.isStopping) this.#start(later, files);
    });
    void exited.then((status) => {
      this.#running.splice(this.#running.indexOf(running), 1);
      // If the very first child exited without even finding the app's module, the command line is wrong (a mistyped
      // `-A`, for example). Editing a file cannot fix that, so exit instead of waiting for a change.
      if (!running.isStopping && !this.#hasRestarted && files.appFile === undefined) this.#isExiting = true;
      if (this.#isExiting) this.#exitCode ??= this.#exitCodeFor(status);
      else if (!running.isStopping) {
        files.followProject();
        // Each service loads the app, so the name of the one that fails first would mislead.
        const what =
          isReady || typeof status !== 'number'
            ? `the ${service.name} exited with ${status}`
            : 'the app failed to start';
        print(`reload: ${what}; it starts again when a file changes`);
      }
    });
  }

  #exitCodeFor(status: number | string): number {
    // A service that is still starting has no handler yet, so the signal itself ends it.
    const isInterrupted = this.#isWarmInterrupt && (status === EX_FAILURE || status === 'SIGINT');
    if (isInterrupted && this.#options.succeedsOnInterrupt === true) return EX_OK;
    return typeof status === 'number' ? status : EX_FAILURE;
  }

  /**
   * Starts the service as a child process. Prints the error and returns undefined if the `--env-file` file can no
   * longer be read.
   */
  #spawn({ args }: Service): ChildProcess | undefined {
    try {
      return respawn('reload', {
        args,
        env: { ...this.#readVariables(), [JOURNAL_VARIABLE]: this.#journal },
        // The terminal sends Ctrl+C to the whole process group, and this process also forwards it. Put the child in its
        // own group, or it would get the signal twice and treat the second as a request for a cold shutdown.
        detached: true,
        // Open an IPC channel. The child sends its READY message over it, and stops when the channel closes because
        // this process has died.
        stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
      });
    } catch (error) {
      if (!(error instanceof ConfigError)) throw error;
      warn(`Error: ${error.message}`);
      return undefined;
    }
  }

  async #stopAll(): Promise<void> {
    for (const service of this.#running.toReversed()) {
      if (!service.isStopping) service.child.kill('SIGTERM');
      service.isStopping = true;
      await service.exited;
    }
  }

  /**
   * Begins to exit, and forwards the signal to the most recently started service, which stops first. That service
   * receives repeated signals too, so a second Ctrl+C still means a cold shutdown.
   */
  #exit(signal: NodeJS.Signals): void {
    if (signal === 'SIGINT') {
      if (performance.now() - this.#interruptedAt < REPEATED_WITHIN_MS) return;
      this.#interruptedAt = performance.now();
    }
    if (signal !== 'SIGTERM') this.#isWarmInterrupt = signal === 'SIGINT' && !this.#isExiting;
    this.#isExiting = true;
    const last = this.#running.at(-1);
    if (last === undefined) return;
    last.isStopping = true;
    last.child.kill(signal);
  }
}
