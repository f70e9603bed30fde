/*
 * Fetches Prometheus and promtool, only for the tests of the rules and the dashboard in deploy/.
 */
import { dirname, join } from 'node:path';
import { programFromDebian } from './debian.mjs';

/**
 * @param {import('./log.mjs').Log} log
 * @returns {Promise<{ prometheus: string, promtool: string }>}
 * @throws {Error} if the package cannot be fetched
 */
export async function fetchPrometheus(log) {
  // The Go binaries run without the package's dependencies, which serve only the web UI.
  const from = /** @type {const} */ ({ packages: ['prometheus'], withDependencies: false });
  const { binary } = await programFromDebian({ program: 'promtool', ...from, log });
  return { promtool: binary, prometheus: join(dirname(binary), 'prometheus') };
}
