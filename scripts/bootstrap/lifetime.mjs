/*
 * Runs a script's cleanup actions once, in reverse order, on `close()` or on the first SIGINT, SIGTERM or SIGHUP. A
 * failed action does not stop the others. A second signal exits without waiting for the cleanup.
 */
import { log } from './log.mjs';

export function openLifetime() {
  /** @type {Array<() => unknown>} */
  const undo = [];
  /** @type {Promise<void> | undefined} */
  let closing;
  let isStopping = false;
  const close = () =>
    (closing ??= (async () => {
      for (const action of undo.reverse()) {
        try {
          await action();
        } catch (error) {
          log.step('stop', `could not clean up: ${error instanceof Error ? error.message : String(error)}`);
        }
      }
    })());

  let firstAt = 0;
  for (const [signal, number] of /** @type {const} */ ([
    ['SIGINT', 2],
    ['SIGTERM', 15],
    ['SIGHUP', 1],
  ])) {
    process.on(signal, () => {
      // One Ctrl-C can arrive twice, from the terminal and forwarded by npm. Ignore the duplicate.
      if (isStopping && performance.now() - firstAt < 1_000) return;
      if (isStopping) process.exit(128 + number);
      isStopping = true;
      firstAt = performance.now();
      log.step('stop', `${signal}: stopping what was started`);
      void close().then(() => process.exit(128 + number));
    });
  }

  return {
    /** @param {() => unknown} action runs when the script ends; actions may return a promise */
    defer: (action) => void undo.push(action),
    close,
    /** Returns true once a signal has arrived. Errors after that point are caused by the shutdown. */
    isStopping: () => isStopping,
  };
}
