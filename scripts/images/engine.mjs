/*
 * Selects the tool that builds and runs images: Docker if its daemon is reachable, otherwise Buildah, which needs none.
 */
import { reasonOf } from '../bootstrap/log.mjs';
import { openBuildah } from './buildah.mjs';
import { openDocker } from './docker.mjs';

/**
 * An image's configuration, with Docker's field names.
 * @typedef {{ Cmd: string[], Env: string[], Healthcheck?: { Test: string[] } }} ImageConfig
 */

/**
 * `exec` runs another command in the container and returns its exit code. `signal` signals the main process.
 * @typedef {{
 *   child: import('node:child_process').ChildProcess,
 *   exec(words: readonly string[]): Promise<number>,
 *   signal(name: 'SIGTERM'): Promise<void>,
 *   remove(): Promise<void>,
 * }} Container
 */

/**
 * `run` starts a container on the host network, so that it can reach the test's servers. `folders` are mounted
 * read-only.
 * @typedef {{
 *   name: string,
 *   build(image: { tag: string, context: string, file?: string }): Promise<void>,
 *   configOf(tag: string): Promise<ImageConfig>,
 *   megabytesOf(tag: string): Promise<number>,
 *   run(tag: string, options: {
 *     env: Readonly<Record<string, string>>, folders?: Readonly<Record<string, string>>, words?: readonly string[],
 *   }): Promise<Container>,
 * }} Engine
 */

/**
 * @param {import('../bootstrap/log.mjs').Log} log
 * @returns {Promise<Engine | { missing: string }>}
 */
export async function findEngine(log) {
  /** @type {string[]} */
  const reasons = [];
  for (const open of [openDocker, openBuildah]) {
    try {
      return await open(log);
    } catch (error) {
      reasons.push(reasonOf(error));
    }
  }
  return { missing: reasons.join('; ') };
}
