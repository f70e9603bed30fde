/** Runs checks one after another, each within a time limit, and prints one line for each. */
import type { Logger } from '../../../log.ts';
import { errorMessage } from '../../../util/values/error-message.ts';
import { maskUrl } from '../../../util/values/masked-url.ts';
import { pluralize } from '../../../util/values/pluralize.ts';
import { print } from '../../base/printing.ts';
import type { Advice, Topic } from './advice.ts';
import type { Checker } from './checks.ts';

const CHECK_SECONDS = 30;

/** A logger that prints nothing. It keeps the last problem, which explains why a worker does not finish. */
export class ProblemLog implements Logger {
  last: string | undefined;

  readonly debug = (): void => undefined;
  readonly info = this.debug;
  readonly warn = (message: string): void => void (this.last = message);
  readonly error = this.warn;
  readonly critical = this.warn;
  readonly child = (): Logger => this;
  readonly isEnabled = (): boolean => true;
}

export class CheckRun implements Checker {
  readonly #advice: Advice;
  readonly #log: ProblemLog;
  readonly #signal: AbortSignal;
  readonly #counts = { ok: 0, FAILED: 0, skipped: 0 };

  constructor(advice: Advice, log: ProblemLog, signal: AbortSignal) {
    this.#advice = advice;
    this.#log = log;
    this.#signal = signal;
  }

  get hasPassed(): boolean {
    return this.#counts.FAILED === 0;
  }

  async check(title: string, topic: Topic, run: () => Promise<unknown>): Promise<boolean> {
    this.#signal.throwIfAborted();
    // An interruption does not cut a check short, which could then write after the probes have been removed.
    const problem = await this.#attempt(run);
    if (problem === null) this.#print('ok', title);
    else this.fail(title, `${problem}. ${this.#advice.for(topic, problem)}`);
    return problem === null;
  }

  /** Runs a step even after an interruption. */
  async always(title: string, run: () => Promise<unknown>): Promise<void> {
    const problem = await this.#attempt(run);
    if (problem === null) this.#print('ok', title);
    else this.fail(title, problem);
  }

  fail(title: string, reason: string): void {
    this.#print('FAILED', `${title}: ${reason}`);
  }

  skip(title: string, reason: string): void {
    this.#print('skipped', `${title}: ${reason}`);
  }

  summary(): string {
    const { ok, FAILED: failed } = this.#counts;
    return failed === 0
      ? `${pluralize(ok, 'check')} passed. The app's own signal handlers, tasks, queues and routes were not tested.`
      : `${failed} of ${pluralize(ok + failed, 'check')} failed. If Python's settings have changed, run adopt without --verify.`;
  }

  /** Resolves to the problem in one line, or to null. */
  async #attempt(run: () => Promise<unknown>): Promise<string | null> {
    const timeout = AbortSignal.timeout(CHECK_SECONDS * 1000);
    this.#log.last = undefined;
    try {
      await unlessAborted(run(), timeout);
      return null;
    } catch (error) {
      const problem = timeout.aborted ? this.#timeoutText() : errorMessage(error);
      // Python's errors may span several lines, and quote a URL with its password.
      return problem
        .trim()
        .split(/\s+/u)
        .map((word) => maskUrl(word))
        .join(' ')
        .replace(/\.$/u, '');
    }
  }

  #timeoutText(): string {
    const { last } = this.#log;
    return `no answer within ${CHECK_SECONDS} s${last === undefined ? '' : `; celeriac logged: ${last}`}`;
  }

  #print(verdict: 'ok' | 'FAILED' | 'skipped', text: string): void {
    this.#counts[verdict] += 1;
    print(`${verdict.padEnd(7)} ${text}`);
  }
}

/** Settles as `work` does, or rejects with the signal's reason if that is aborted first. */
export function unlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason as Error);
    if (signal.aborted) abort();
    signal.addEventListener('abort', abort, { once: true });
    work.then(resolve, reject);
  });
}
