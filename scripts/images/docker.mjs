/*
 * Builds and runs images with the Docker CLI, if the Docker daemon is reachable.
 */
import { randomUUID } from 'node:crypto';
import { startProgram } from '../bootstrap/processes.mjs';
import { run, which } from '../bootstrap/run.mjs';
import { buildImage, exitCodeOf } from './commands.mjs';

/**
 * @param {import('../bootstrap/log.mjs').Log} log
 * @returns {Promise<import('./engine.mjs').Engine>}
 */
export async function openDocker(log) {
  if (which('docker') === undefined) throw new Error('there is no docker');
  await run('docker', ['version', '--format', '{{.Server.Version}}'], { limitMs: 30_000 });
  const inspect = async (/** @type {string} */ tag, /** @type {string} */ format) =>
    JSON.parse((await run('docker', ['image', 'inspect', '--format', `{{json ${format}}}`, tag])).stdout);
  return {
    name: 'Docker',
    build: (image) => buildImage('docker', [], image, log),
    configOf: (tag) => inspect(tag, '.Config'),
    megabytesOf: async (tag) => (await inspect(tag, '.Size')) / 1e6,
    run: async (tag, { env, folders = {}, words = [] }) => {
      const name = `celeriac-test-${randomUUID()}`;
      // prettier-ignore
      const args = [
        'run', '--rm', '--name', name, '--network', 'host',
        ...Object.entries(env).flatMap(([name, value]) => ['--env', `${name}=${value}`]),
        ...Object.entries(folders).flatMap(([inside, here]) => ['--volume', `${here}:${inside}:ro`]),
        tag, ...words,
      ];
      return {
        child: startProgram('docker', args, { stdio: ['ignore', 'pipe', 'pipe'] }),
        exec: (command) => exitCodeOf('docker', ['exec', name, ...command]),
        signal: async (signal) => void (await run('docker', ['kill', '--signal', signal, name])),
        // Ignores the exit code, because `--rm` has already removed a container that exited.
        remove: async () => void (await exitCodeOf('docker', ['rm', '--force', name])),
      };
    },
  };
}
