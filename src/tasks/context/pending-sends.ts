/**
 * Tracks the sends that have begun, so that neither the end of a run nor closing the app cuts off one that nobody awaits.
 * Not in Celery, whose sends are synchronous.
 */
// oxlint-disable-next-line no-restricted-imports -- see `realWait`
import { scheduler, setImmediate } from 'node:timers/promises';
import { TaskRevokedError, WorkerShutdownError } from '../../errors.ts';
import { Observed, orRejection } from '../../util/async/observed.ts';
import { TransientMap, TransientSet } from '../../util/values/transient.ts';
import type { TaskLogger } from '../outcome/task-logger.ts';
import { findCurrentTask, partsOf, type CoreContext } from './context.ts';
import { isInHook } from './write-guard.ts';

/**
 * Limits the wait for sends. One may never end, if Redis is unreachable, or if a receiver of its signal closes the app
 * and so waits for that very send.
 */
export const MAX_SEND_WAIT_MS = 3000;

/**
 * A test's fake timers may stall a send, and must not stall its limit too. They replace the exports of Node.js's timer modules
 * and `scheduler.wait`, but not the method of its prototype.
 */
const realWait = (Object.getPrototypeOf(scheduler) as typeof scheduler).wait.bind(scheduler);

/** Properties of the run's context, because WeakMap entries for every run would slow the hot path. */
const SENDS = Symbol.for('celeriac.sends');
const REFUSES = Symbol.for('celeriac.refusesSends');

type Run = CoreContext & {
  [SENDS]?: TransientSet<Promise<void>> | 'ended';
  [REFUSES]?: 'unlogged' | 'logged';
};

/** The sends of one app. */
export class PendingSends {
  readonly #logger: () => TaskLogger;
  /** For each send, a promise that resolves at its end, and the run that has begun it. */
  readonly #sends = new TransientMap<Promise<void>, Run | undefined>();

  constructor(logger: () => TaskLogger) {
    this.#logger = logger;
  }

  /** Calls `send` at once. If it fails and nobody awaits the returned promise, the error is logged. */
  track<Result>(task: string, send: () => Promise<Result>): Promise<Result> {
    const run: Run | undefined = findCurrentTask();
    const sends = run && (run[SENDS] ??= new TransientSet());
    const ofRun = sends === 'ended' ? undefined : sends;
    const shown = new Observed<Result>((resolve, reject) => {
      const sending = refusal(run, task) ?? orRejection(send);
      const end = (): void => {
        this.#sends.delete(ended);
        ofRun?.delete(ended);
      };
      const ended = sending.then(
        (result) => {
          end();
          resolve(result);
        },
        async (error: unknown) => {
          shown.markHandled();
          reject(error);
          // If an async function returns the promise, it subscribes only in the next microtask. `isAwaited` is false
          // until then.
          await Promise.resolve();
          end();
          if (!shown.isAwaited)
            (run?.logger ?? this.#logger()).error(`A send of ${task} that was not awaited has failed`, { error });
        },
      );
      this.#sends.set(ended, run);
      ofRun?.add(ended);
    });
    return shown;
  }

  /**
   * Waits for the sends that are under way now, and returns undefined if there are none. Those that outlast the limit are
   * not waited for again, and the result is then false.
   */
  finish(limitMs = MAX_SEND_WAIT_MS): Promise<boolean> | undefined {
    // A cold stop has requeued its runs, which will repeat their sends.
    const begun = [...this.#sends.entries()].flatMap(([ended, run]) => (isStoppedCold(run) ? [] : [ended]));
    if (begun.length === 0) return undefined;
    return endWithin(limitMs, begun).then((isInTime) => {
      const count = begun.filter((ended) => this.#sends.delete(ended)).length;
      if (count > 0) this.#logger().warn('The app closes while it is still sending, so those calls may be lost');
      return isInTime;
    });
  }
}

/** Waits for the sends of a run whose handler has ended. Returns undefined if there are none. */
export function finishSends(run: Run): Promise<void> | undefined {
  const sends = run[SENDS];
  run[SENDS] = 'ended';
  if (typeof sends !== 'object' || sends.size === 0) return undefined;
  return endWithin(MAX_SEND_WAIT_MS, [...sends]).then((isInTime) => {
    if (!isInTime) run.logger.warn('the task ends while a send that it has not awaited is still under way');
  });
}

/**
 * Refuses the sends of a terminated run whose handler cannot be killed, until that handler ends. A shared timer or connection
 * that it has created keeps the run as its current task, so a lasting refusal would also stop the sends of other runs.
 */
export function refuseSends(run: Run): void {
  run[REFUSES] ??= 'unlogged';
}

function refusal(current: Run | undefined, task: string): Promise<never> | undefined {
  const run = current && outermost(current);
  if (run?.[REFUSES] === undefined || run[SENDS] === 'ended' || isInHook(run)) return undefined;
  if (run[REFUSES] === 'unlogged')
    run.logger.warn(`a send of ${task} is refused, because the task was terminated. Further refusals are not logged`);
  run[REFUSES] = 'logged';
  // A loop that repeats its send until it succeeds must not block the worker's event loop.
  return setImmediate().then(() => Promise.reject(new TaskRevokedError('terminated')));
}

function isStoppedCold(run: Run | undefined): boolean {
  return run !== undefined && partsOf(outermost(run)).controller.signal.reason instanceof WorkerShutdownError;
}

/** Returns the run in which a direct or eager call was made. */
function outermost(run: Run): Run {
  const caller = run.request.calledDirectly || run.request.isEager ? partsOf(run).caller : undefined;
  return caller === undefined ? run : outermost(caller);
}

/** Resolves to false once none of the sends has ended for `limitMs`. A large backlog may take longer as a whole. */
async function endWithin(limitMs: number, sends: readonly Promise<void>[]): Promise<boolean> {
  const timer = new AbortController();
  let left = sends.length;
  const all = Promise.allSettled(sends.map((ended) => ended.finally(() => (left -= 1))));
  for (let before = Infinity; left > 0 && left < before;) {
    before = left;
    await Promise.race([all, realWait(limitMs, { signal: timer.signal })]);
  }
  timer.abort();
  return left === 0;
}
