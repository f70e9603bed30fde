/*
 * The time zones of a test run. Neither is UTC and they differ, so code that confuses local time with UTC fails on
 * every machine.
 */
import { existsSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { writeLauncher } from '../bootstrap/launcher.mjs';
import { inCache } from '../bootstrap/paths.mjs';

/** Behind UTC, with daylight saving time. */
export const NODE_ZONE = 'America/New_York';
/** Ahead of UTC. */
export const PYTHON_ZONE = 'Asia/Tokyo';

/**
 * Writes launchers that run a Python environment's programs in PYTHON_ZONE. A test that sets another `TZ` keeps it.
 *
 * @param {string} python - the interpreter
 * @param {string} name - a folder name for this environment
 * @returns {string} the launcher of the interpreter
 */
export function inPythonZone(python, name) {
  const folder = inCache('launchers', name);
  const before = [`if [ "$TZ" = ${NODE_ZONE} ]; then export TZ=${PYTHON_ZONE}; fi`];
  for (const program of new Set([basename(python), 'python', 'python3', 'celery'])) {
    const binary = join(dirname(python), program);
    if (existsSync(binary)) writeLauncher(folder, program, { binary, before });
  }
  return join(folder, basename(python));
}
