/*
 * Starts a container for a check and captures its output. A wait that fails includes that output in its error.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { hasEnded } from '../bootstrap/processes.mjs';

const LIMIT_MS = 120_000;

/**
 * @param {() => unknown} condition may return a promise
 * @param {{ what: string, explain?: () => string, hasEnded?: () => boolean }} about
 */
export async function until(condition, { what, explain = () => '', hasEnded = () => false }) {
  const end = performance.now() + LIMIT_MS;
  while (!(await condition())) {
    if (hasEnded() || performance.now() > end) throw new Error(`${what}: that did not come\n${explain()}`);
    await sleep(200);
  }
}

/** @typedef {Awaited<ReturnType<typeof startContainer>>} Running */

/**
 * @param {import('./engine.mjs').Engine} engine
 * @param {string} tag
 * @param {Parameters<import('./engine.mjs').Engine['run']>[1]} options
 */
export async function startContainer(engine, tag, options) {
  const container = await engine.run(tag, options);
  const { child } = container;
  let output = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream?.setEncoding('utf8').on('data', (/** @type {string} */ text) => (output += text));
  }
  const ended = new Promise((resolve) => child.once('exit', resolve));
  return {
    output: () => output,
    /** @param {RegExp} pattern */
    says: (pattern) =>
      until(() => pattern.test(output), {
        what: `${tag} says ${pattern.source}`,
        explain: () => output,
        hasEnded: () => hasEnded(child),
      }),
    /** Runs the image's own health check until it passes, as the engine does. */
    isHealthy: async () => {
      const [kind, ...words] = (await engine.configOf(tag)).Healthcheck?.Test ?? [];
      if (kind !== 'CMD') throw new Error(`${tag} has no health check`);
      await until(async () => (await container.exec(words)) === 0, {
        what: `${tag} is healthy`,
        explain: () => output,
        hasEnded: () => hasEnded(child),
      });
    },
    /** Sends SIGTERM, like `docker stop`. @returns {Promise<number | null>} the exit code */
    stop: async () => {
      // The container may exit before the signal is sent.
      if (!hasEnded(child)) await container.signal('SIGTERM').catch(() => undefined);
      await ended;
      return child.exitCode;
    },
    remove: container.remove,
  };
}
