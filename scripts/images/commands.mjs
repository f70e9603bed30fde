/*
 * Commands that have the same form for Docker and Buildah.
 */
import { BootstrapError } from '../bootstrap/log.mjs';
import { CommandError, run } from '../bootstrap/run.mjs';

/** Allows time to download packages and base images. */
const BUILD_LIMIT_MS = 30 * 60_000;

/**
 * @param {string} program
 * @param {readonly string[]} flags
 * @param {{ tag: string, context: string, file?: string }} image
 * @param {import('../bootstrap/log.mjs').Log} log
 */
export async function buildImage(program, flags, { tag, context, file = `${context}/Dockerfile` }, log) {
  const stillDoing = { topic: 'images', text: `still building ${tag}`, log };
  try {
    const args = ['build', ...flags, '--tag', tag, '--file', file, context];
    await run(program, args, { limitMs: BUILD_LIMIT_MS, stillDoing });
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    const output = `${error.stdout}\n${error.stderr}`.trim().split('\n').slice(-40).join('\n');
    throw new BootstrapError(`${tag} could not be built: ${error.message}\n${output}`);
  }
}

/**
 * @param {string} program
 * @param {readonly string[]} args
 */
export async function exitCodeOf(program, args) {
  try {
    await run(program, args, { limitMs: 60_000 });
    return 0;
  } catch (error) {
    if (error instanceof CommandError && error.code !== null) return error.code;
    throw error;
  }
}
