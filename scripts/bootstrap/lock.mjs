/*
 * A lock between processes, so that concurrent runs in one checkout do not install or build into the same folder. The
 * lock file contains the holder's pid. If that process has exited, the lock is taken over.
 */
import { linkSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { uptime } from 'node:os';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { BootstrapError } from './log.mjs';

/**
 * @param {string} path
 * @returns {number | undefined} the holder's pid, 0 if the lock is stale, or undefined if it is free
 */
function holderOf(path) {
  try {
    const startedAtMs = Date.now() - uptime() * 1_000;
    // The lock predates the last boot, so its pid may now belong to another process.
    if (statSync(path).mtimeMs < startedAtMs) return 0;
    return Number(readFileSync(path, 'utf8')) || 0;
  } catch {
    return undefined;
  }
}

/**
 * Takes the lock or throws EEXIST. Uses a hard link, so that the lock file never exists without a pid in it.
 * @param {string} path
 */
function take(path) {
  const draft = `${path}.${process.pid}`;
  writeFileSync(draft, String(process.pid));
  try {
    linkSync(draft, path);
  } finally {
    rmSync(draft, { force: true });
  }
}

/** @param {number} pid */
function isAlive(pid) {
  // For kill(), pid 0 means the caller's own process group.
  if (pid <= 0) return false;
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return /** @type {NodeJS.ErrnoException} */ (error).code === 'EPERM';
  }
}

/** @param {string} path */
function removeIfStale(path) {
  const pid = holderOf(path);
  if (pid !== undefined && !isAlive(pid)) rmSync(path, { force: true });
}

/**
 * Runs `work` while holding the lock at `path`.
 * @template T
 * @param {string} path
 * @param {() => Promise<T>} work
 * @param {{ limitMs?: number, onWait?: (pid: number) => void }} [options]
 * @returns {Promise<T>}
 */
export async function withLock(path, work, { limitMs = 900_000, onWait } = {}) {
  mkdirSync(dirname(path), { recursive: true });
  const deadline = performance.now() + limitMs;
  for (let hasSaid = false; ;) {
    try {
      take(path);
      break;
    } catch (error) {
      if (/** @type {NodeJS.ErrnoException} */ (error).code !== 'EEXIST') throw error;
    }
    const pid = holderOf(path);
    if (pid !== undefined && !isAlive(pid)) {
      // Two waiters can both see the stale lock. The later one must not delete the lock that the first has taken since.
      await withLock(`${path}.stale`, async () => removeIfStale(path));
      continue;
    }
    if (performance.now() > deadline) throw new BootstrapError(`process ${pid} has held ${path} for too long`);
    if (!hasSaid && pid !== undefined) onWait?.(pid);
    hasSaid = true;
    await sleep(200);
  }
  const release = () => rmSync(path, { force: true });
  process.once('exit', release);
  try {
    return await work();
  } finally {
    process.removeListener('exit', release);
    release();
  }
}
