/** Python's side of the exchange: a process of the app's own interpreter that runs ../python/celeriac_probe.py. */
import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { createInterface } from 'node:readline';
import { SETTING_NAMES } from '../../../config/table.ts';
import type { PythonApp } from '../python-app.ts';
import { answerIn, cannotLoad, cannotRun, pythonEnvironment, pythonProgram } from '../python-program.ts';
import { PROBE_TASK, type Probe, type ReceivedCall, type Side, type Stored } from './probes.ts';

export type PythonSettings = Pick<PythonApp, 'celery' | 'settings' | 'findings'>;

/** A serializer other than the app's defaults. */
export interface PythonSerializer {
  readonly name: string;
  /** False for those that come with kombu. */
  readonly isOwn: boolean;
  /** True if a task or `accept_content` names it. */
  readonly isUsed: boolean;
}

export interface LoadedApp extends PythonSettings {
  readonly serializers: readonly PythonSerializer[];
}

/** How much of the end of Python's error output is kept. */
const MAX_STDERR = 20_000;

export class PythonSide implements Side {
  readonly name = 'Python';
  readonly queue: string;
  /** Resolves when the app is imported. Rejects with a CommandError if that fails. */
  readonly loaded: Promise<LoadedApp>;
  readonly #process: ChildProcessWithoutNullStreams;
  /** The callers that await an answer, in the order in which Python answers. */
  readonly #waiting: ((answer: unknown) => void)[] = [];
  /** Resolves with the exit code or signal. */
  readonly #ended = Promise.withResolvers<string>();
  #stderr = '';
  #ignoresResults = false;

  constructor(python: string, app: string, queue: string) {
    this.queue = queue;
    // `python -` would read stdin to its end, where the commands follow the program.
    const child = spawn(python, ['-c', 'exec(input())', app, ...SETTING_NAMES], { env: pythonEnvironment() });
    this.#process = child;
    let spawnError: Error | undefined;
    child.on('error', (error) => (spawnError = error));
    child.on('close', (code, signal) => this.#ended.resolve(signal ?? `code ${String(code)}`));
    // A write fails only if Python has exited, which the request reports.
    child.stdin.on('error', () => undefined);
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      this.#stderr = (this.#stderr + text).slice(-MAX_STDERR);
    });
    createInterface({ input: child.stdout }).on('line', (line) => {
      const answer = answerIn(line);
      if (answer !== undefined) this.#waiting.shift()?.(answer);
    });
    this.loaded = this.#ask(pythonProgram('probe'), (ending) =>
      spawnError === undefined ? cannotLoad(python, app, this.#stderr, ending) : cannotRun(python, spawnError),
    );
  }

  connectBroker(): Promise<void> {
    return this.#run('connect_broker', {});
  }

  connectBackend(): Promise<boolean> {
    return this.#run('connect_backend', { id: randomUUID() });
  }

  send({ id, args, kwargs, priority, serializer, headers, next }: Probe, queue: string): Promise<void> {
    const chain = next && [
      { task: PROBE_TASK, args: next.args, kwargs: next.kwargs, options: { task_id: next.id, queue: this.queue } },
    ];
    const call = { task: PROBE_TASK, id, args, kwargs, priority, serializer, headers, chain };
    return this.#run('send', { ...call, queue, ignore_result: this.#ignoresResults });
  }

  receive(): Promise<ReceivedCall | null> {
    return this.#run('receive', { queue: this.queue });
  }

  store({ id, result, error }: Probe): Promise<void> {
    return this.#run('store', { id, result, error });
  }

  /** `seconds` is the stored time. It is only good for comparisons, because Python may not know its zone. */
  read({ id }: Probe): Promise<Stored & { readonly seconds: number | null }> {
    return this.#run('read', { id });
  }

  ignoreResults(): void {
    this.#ignoresResults = true;
  }

  purge(queue: string): Promise<void> {
    return this.#run('purge', { queue });
  }

  forget({ id }: Probe): Promise<void> {
    return this.#run('forget', { id });
  }

  close(): void {
    // The end of stdin also reaches a Python in a container, which the signal to its wrapper does not.
    this.#process.stdin.end();
    this.#process.kill('SIGKILL');
  }

  async #run<T>(command: string, args: object): Promise<T> {
    // Escape all but ASCII, because Python's stdin may have any encoding.
    const line = JSON.stringify([command, args]).replace(
      /[\u0080-\uffff]/g,
      (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
    );
    const answer = await this.#ask<{ readonly value: T } | { readonly error: string }>(
      `${line}\n`,
      (ending) => new Error(`Python exited with ${ending}`),
    );
    if ('error' in answer) throw new Error(`Python raised ${answer.error}`);
    return answer.value;
  }

  #ask<T>(line: string, onExit: (ending: string) => Error): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#waiting.push((answer) => resolve(answer as T));
      void this.#ended.promise.then((ending) => reject(onExit(ending)));
      this.#process.stdin.write(line);
    });
  }
}
