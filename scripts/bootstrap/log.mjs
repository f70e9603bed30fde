/*
 * Progress output: one plain line per step, with or without a terminal. It goes to stderr, so that stdout contains only
 * results.
 */

/** @typedef {{ step(topic: string, text: string): void, plain(text: string): void }} Log */

/** @type {Log} */
export const log = {
  step: (topic, text) => void process.stderr.write(`${`[${topic}]`.padEnd(9)} ${text}\n`),
  plain: (text) => void process.stderr.write(`${text}\n`),
};

/** @type {Log} */
export const silentLog = { step: () => undefined, plain: () => undefined };

/** An expected failure. Scripts print its message without a stack trace. */
export class BootstrapError extends Error {
  /** @override */
  name = 'BootstrapError';
}

/** @param {number} startedAtMs */
export const secondsSince = (startedAtMs) => `${((performance.now() - startedAtMs) / 1000).toFixed(1)} s`;

/**
 * Returns the last line of an error's message.
 * @param {unknown} error
 * @returns {string}
 */
export function reasonOf(error) {
  if (error instanceof AggregateError && !error.message) return error.errors.map(reasonOf).join('; ');
  const text = error instanceof Error ? error.message : String(error);
  return text.trim().split('\n').at(-1)?.trim() || 'no reason given';
}

/**
 * Formats a fatal error: the message of a BootstrapError, or the stack trace of any other error.
 * @param {unknown} error
 * @returns {string}
 */
export function explain(error) {
  if (!(error instanceof Error)) return String(error);
  return error instanceof BootstrapError ? error.message : (error.stack ?? error.message);
}
