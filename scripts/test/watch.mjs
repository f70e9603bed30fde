/*
 * `npm test -- --watch`: repeats a run whenever a file changes. It polls Git, which knows what to ignore.
 */
import { once } from 'node:events';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { startProgram, stopProgram } from '../bootstrap/processes.mjs';
import { changedFiles } from './changed.mjs';

const POLL_MS = 500;

/** @param {string} checkout */
async function snapshot(checkout) {
  const modifiedAt = (/** @type {string} */ path) => statSync(join(checkout, path), { throwIfNoEntry: false })?.mtimeMs;
  return JSON.stringify((await changedFiles(checkout)).map((path) => [path, modifiedAt(path)]));
}

/**
 * Runs Node.js with these arguments, and again after each change, until the lifetime ends. A change during a run
 * starts the next one as soon as that has ended.
 *
 * @param {readonly string[]} args
 * @param {{
 *   checkout: string, log: import('../bootstrap/log.mjs').Log,
 *   lifetime: { defer(action: () => unknown): void, isStopping(): boolean },
 * }} options
 */
export async function watch(args, { checkout, log, lifetime }) {
  let seen = '';
  for (let now = await snapshot(checkout); !lifetime.isStopping();) {
    if (now !== seen) {
      seen = now;
      const child = startProgram(process.execPath, args, { stdio: ['ignore', 'inherit', 'inherit'] });
      lifetime.defer(() => stopProgram(child));
      await once(child, 'exit');
      if (!lifetime.isStopping()) log.step('watch', 'waiting for a change; Ctrl-C stops');
    }
    await sleep(POLL_MS);
    // Git can fail while another of its commands changes the checkout.
    now = await snapshot(checkout).catch(() => seen);
  }
}
