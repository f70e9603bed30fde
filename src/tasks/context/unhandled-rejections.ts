/**
 * Keeps a run from succeeding with a rejection that must fail it, and that it has never handled. Node.js reports a rejection
 * at once, but the handler may still await it, as after `const reading = readFile(path); await other()`.
 */

/** A property of the run's context, because a WeakMap lookup for every run would slow the hot path. */
const REJECTIONS = Symbol.for('celeriac.unhandledRejections');

export interface Rejection {
  readonly reason: unknown;
  isHandled: boolean;
}

interface Run {
  [REJECTIONS]?: Rejection[];
}

export function noteRejection(run: object, rejection: Rejection): void {
  ((run as Run)[REJECTIONS] ??= []).push(rejection);
}

/** Returns undefined if the run has had no such rejection. Otherwise resolves to the reason of one that is still unhandled. */
export function unhandledRejection(run: object): Promise<unknown> | undefined {
  const rejections = (run as Run)[REJECTIONS];
  // Node.js reports that a rejection was handled after all only once the microtasks have run. The task may return
  // before that, so this waits for the event loop.
  return (
    rejections &&
    new Promise((resolve) => setImmediate(() => resolve(rejections.find(({ isHandled }) => !isHandled)?.reason)))
  );
}
