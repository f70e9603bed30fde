/*
 * Builds and runs images with Buildah, without a daemon or an image registry. Its storage is in the project's cache.
 * Containers are only chroots, so their processes are visible on the host. Needs root.
 */
import { mkdirSync, readFileSync, readdirSync, writeFileSync } from 'node:fs';
import { installPackages, isRoot } from '../bootstrap/apt.mjs';
import { inCache } from '../bootstrap/paths.mjs';
import { startProgram } from '../bootstrap/processes.mjs';
import { run, which } from '../bootstrap/run.mjs';
import { ensureBases } from './bases.mjs';
import { buildImage, exitCodeOf } from './commands.mjs';

const home = (/** @type {string[]} */ ...parts) => inCache('images', ...parts);

/**
 * @param {import('../bootstrap/log.mjs').Log} log
 * @returns {Promise<import('./engine.mjs').Engine>}
 */
export async function openBuildah(log) {
  if (!isRoot()) throw new Error('Buildah is used by root only');
  const missing = ['buildah', 'debootstrap'].filter((program) => which(program) === undefined);
  if (missing.length > 0) {
    if (process.env.CI !== 'true' && !process.argv.includes('--install')) {
      throw new Error(`there is no ${missing.join(' and no ')}, which --install would install`);
    }
    await installPackages(missing, log);
  }
  configure();
  const buildah = async (/** @type {string[]} */ ...args) => (await run('buildah', args)).stdout.trim();
  const inspect = async (/** @type {string} */ tag) => JSON.parse(await buildah('inspect', '--type', 'image', tag));
  return {
    name: 'Buildah',
    build: async (image) => {
      const { context, file = `${context}/Dockerfile` } = image;
      await ensureBases(readFileSync(file, 'utf8'), { home: home(), log });
      await buildImage('buildah', ['--pull=never', '--layers', '--network=host', '--format=docker'], image, log);
    },
    configOf: async (tag) => (await inspect(tag)).Docker.config,
    megabytesOf: async (tag) => {
      const size = await buildah('images', '--format', '{{.Size}}', tag);
      return Number.parseFloat(size) * (size.endsWith('GB') ? 1000 : 1);
    },
    run: async (tag, { env, folders = {}, words }) => {
      const container = await buildah('from', '--pull=never', tag);
      const settings = Object.entries(env).flatMap(([name, value]) => ['--env', `${name}=${value}`]);
      await buildah('config', ...settings, container);
      const mounts = Object.entries(folders).flatMap(([inside, here]) => ['--volume', `${here}:${inside}:ro`]);
      const command = words ?? (await inspect(tag)).Docker.config.Cmd;
      const child = startProgram('buildah', ['run', ...mounts, container, '--', ...command], {
        stdio: ['ignore', 'pipe', 'pipe'],
      });
      return {
        child,
        exec: (command) => exitCodeOf('buildah', ['run', container, '--', ...command]),
        signal: async (signal) => void process.kill(programIn(/** @type {number} */ (child.pid)), signal),
        remove: async () => void (await buildah('rm', container)),
      };
    },
  };
}

/** Points Buildah's storage at the cache, for all children of this process. Leaves /etc and /var untouched. */
function configure() {
  mkdirSync(home(), { recursive: true });
  writeFileSync(
    home('storage.conf'),
    `[storage]\ndriver = "overlay"\ngraphroot = "${home('storage')}"\nrunroot = "${home('run')}"\n`,
  );
  writeFileSync(home('registries.conf'), 'unqualified-search-registries = ["localhost"]\n');
  Object.assign(process.env, {
    CONTAINERS_STORAGE_CONF: home('storage.conf'),
    CONTAINERS_REGISTRIES_CONF: home('registries.conf'),
    BUILDAH_ISOLATION: 'chroot',
  });
}

/**
 * Returns the pid of the container's main process, which is a descendant of Buildah's helper processes.
 * @param {number} pid of `buildah run`
 * @returns {number}
 */
function programIn(pid) {
  const name = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0', 1)[0] ?? '';
  if (!name.startsWith('buildah')) return pid;
  const child = readdirSync('/proc').find((entry) => /^\d+$/.test(entry) && parentOf(entry) === pid);
  if (child === undefined) throw new Error('the container has ended');
  return programIn(Number(child));
}

/** @param {string} pid */
function parentOf(pid) {
  try {
    return Number(/^PPid:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]);
  } catch {
    return undefined; // the process has exited
  }
}
