/*
 * Installs the checkout's packages and builds it, if needed. It runs as `npm run build`, before `npm run worker`,
 * `beat` and `manager`, and as `prepare`. npm runs `prepare` when it installs the checkout's packages, packs it, or
 * installs it into a project from git or from a folder.
 */
import '../bootstrap/node-version.mjs';
import { existsSync, realpathSync } from 'node:fs';
import { build, isBuildCurrent } from '../bootstrap/build.mjs';
import { BootstrapError, explain, log } from '../bootstrap/log.mjs';
import { ensureNodeModules } from '../bootstrap/node-modules.mjs';
import { inRoot, TSC } from '../bootstrap/paths.mjs';

const { env } = process;
const script = env.npm_lifecycle_event ?? 'build';

try {
  if (script === 'build') await installAndBuild();
  else if (script === 'prepare') await prepare();
  else await beforeStart();
} catch (error) {
  process.stderr.write(`${explain(error)}\n`);
  process.exitCode = 1;
}

async function installAndBuild() {
  await ensureNodeModules({ log });
  if (script === 'build' || !isBuildCurrent()) await build({ log });
}

async function prepare() {
  const isPacked = ['pack', 'publish'].includes(env.npm_command ?? '');
  const project = env.npm_config_local_prefix ?? env.INIT_CWD ?? inRoot();
  const isOwnInstall =
    !isPacked && env.npm_config_global !== 'true' && realpathSync(project) === realpathSync(inRoot());
  // The package manager has just installed what the user asked for. With `--omit=dev`, the compiler is missing.
  if (isOwnInstall) return existsSync(TSC) ? build({ log }) : undefined;
  // npm installs no dependencies for a linked folder, and a dependent project or a tarball needs the build.
  return isProduction() && hasBuild() ? undefined : installAndBuild();
}

async function beforeStart() {
  if (!isProduction()) {
    exitWithParent();
    await installAndBuild();
  } else if (!hasBuild()) {
    throw new BootstrapError(
      'celeriac is not built, and a production start never builds it: run `npm run build` first',
    );
  }
}

/** Returns true if development packages are unwanted: by npm's settings, or because they were left out or pruned. */
function isProduction() {
  if (env.NODE_ENV === 'production' || /\bdev\b/u.test(env.npm_config_omit ?? '')) return true;
  // npm writes this file last, so an interrupted installation does not count.
  return existsSync(inRoot('node_modules', '.package-lock.json')) && !existsSync(TSC);
}

function hasBuild() {
  return existsSync(inRoot('dist', 'cli', 'main.js'));
}

/** Exits when the parent does. npm forwards SIGTERM to the script's shell, which exits without forwarding it. */
function exitWithParent() {
  const parent = process.ppid;
  setInterval(() => process.ppid !== parent && process.exit(1), 200).unref();
}
