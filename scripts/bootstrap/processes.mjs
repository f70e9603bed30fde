/*
 * Starts child processes that must not outlive the script. Each runs in its own process group, so that Ctrl-C reaches
 * only the script, which then stops them in order. An exit handler kills any that remain. If util-linux's setpriv is
 * available, the kernel kills them even when the script dies of SIGKILL.
 */
import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';

/** @type {Set<import('node:child_process').ChildProcess>} */
const owned = new Set();
let isWatching = false;

function watch() {
  if (isWatching) return;
  isWatching = true;
  process.on('exit', () => {
    for (const child of owned) killGroup(child, 'SIGKILL');
  });
  for (const [signal, number] of /** @type {const} */ ([
    ['SIGINT', 2],
    ['SIGTERM', 15],
    ['SIGHUP', 1],
  ])) {
    // Exit at once, unless another listener (lifetime.mjs) handles the shutdown.
    process.on(signal, () => {
      if (process.listenerCount(signal) === 1) process.exit(128 + number);
    });
  }
}

/**
 * Registers a child to be killed when this process exits. The child must have been spawned with `detached`.
 * @template {import('node:child_process').ChildProcess} Child
 * @param {Child} child
 * @returns {Child}
 */
export function own(child) {
  watch();
  owned.add(child);
  child.once('close', () => owned.delete(child));
  child.once('error', () => owned.delete(child));
  return child;
}

/**
 * @param {import('node:child_process').ChildProcess} child
 * @param {NodeJS.Signals} signal
 */
export function killGroup(child, signal) {
  if (child.pid === undefined) return;
  try {
    process.kill(-child.pid, signal);
  } catch {
    // The group has already exited.
  }
}

const setpriv = ['/usr/bin/setpriv', '/bin/setpriv'].find((path) => existsSync(path));

/**
 * Starts a program that runs until `stopProgram` is called or this process exits.
 * @param {string} command an absolute path, or a name on the PATH
 * @param {readonly string[]} args
 * @param {import('node:child_process').SpawnOptions} options
 */
export function startProgram(command, args, options) {
  const [file, fullArgs] =
    setpriv === undefined ? [command, args] : [setpriv, ['--pdeathsig', 'SIGKILL', '--', command, ...args]];
  return own(spawn(file, fullArgs, { ...options, detached: true }));
}

/** @param {import('node:child_process').ChildProcess} child */
export const hasEnded = (child) => child.exitCode !== null || child.signalCode !== null || child.pid === undefined;

/**
 * Sends SIGTERM, then SIGKILL after `graceMs`. Resolves when the program has exited, at once if it already has.
 * @param {import('node:child_process').ChildProcess} child
 * @param {{ graceMs?: number }} [options]
 */
export async function stopProgram(child, { graceMs = 5_000 } = {}) {
  if (hasEnded(child)) return;
  const ended = new Promise((resolve) => child.once('exit', resolve));
  const force = setTimeout(() => killGroup(child, 'SIGKILL'), graceMs);
  // Signals only the group leader, because a prefork parent must shut down its children itself.
  child.kill('SIGTERM');
  await ended;
  clearTimeout(force);
}
