/*
 * Runs an example: installs what is missing into the checkout, starts Redis, the example's processes and Flower, runs
 * the demo, and prints the URLs to open. Stops everything on Ctrl-C, on an error, or with --once after the demo.
 *
 * Usage: npm run example -- [NAME] [--once] [--no-build] [--install-redis]
 *   NAME              a folder in examples/; without it, lists the examples
 *   --once            for tests: runs without Flower, and exits with the demo's exit code
 *   --no-build        uses dist/ as it is
 *   --install-redis   as root, lets apt install what is not available otherwise
 * Each example is defined in its example.yaml (see examples/README.md). Variables: CELERIAC_REDIS_URL,
 * CELERIAC_<PROCESS>_URL (your own server instead of that process), CELERIAC_PYTHON, CELERIAC_CACHE_DIR.
 */
import '../bootstrap/node-version.mjs';
import { parseArgs } from 'node:util';
import { build } from '../bootstrap/build.mjs';
import { openLifetime } from '../bootstrap/lifetime.mjs';
import { BootstrapError, explain, log } from '../bootstrap/log.mjs';
import { ensureNodeModules } from '../bootstrap/node-modules.mjs';
import { ensurePython } from '../bootstrap/python.mjs';
import { startRedis } from '../bootstrap/redis/redis.mjs';
import { installExample } from './packages.mjs';

const USAGE = 'Usage: npm run example -- [NAME] [--once] [--no-build] [--install-redis]\n';

const lifetime = openLifetime();
process.exitCode = 1;
try {
  process.exitCode = await main(readOptions());
} catch (error) {
  if (!lifetime.isStopping()) process.stderr.write(`\n${explain(error)}\n`);
}
await lifetime.close();

function readOptions() {
  try {
    const { values, positionals } = parseArgs({
      allowPositionals: true,
      options: {
        once: { type: 'boolean', default: false },
        'no-build': { type: 'boolean', default: false },
        'install-redis': { type: 'boolean', default: process.env.CI === 'true' },
        help: { type: 'boolean', short: 'h', default: false },
      },
    });
    if (positionals.length > 1) throw new Error(`one example at a time, not ${positionals.join(', ')}`);
    return { ...values, name: positionals[0] };
  } catch (error) {
    throw new BootstrapError(`${error instanceof Error ? error.message : String(error)}\n${USAGE}`);
  }
}

/**
 * @param {ReturnType<typeof readOptions>} options
 * @returns {Promise<number>} the exit code
 */
async function main({ name, once, help, 'no-build': isBuilt, 'install-redis': install }) {
  if (help) {
    process.stdout.write(USAGE);
    return 0;
  }
  await ensureNodeModules({ log });
  // Imported late, because these files need the packages that were just installed.
  const { listExamples, readExample } = await import('./declaration.mjs');
  const { runExample } = await import('./run.mjs');
  if (name === undefined) {
    for (const { name, about } of listExamples()) process.stdout.write(`${name.padEnd(16)} ${about}\n`);
    return 0;
  }
  const example = readExample(name);
  if (!isBuilt) await build({ log });
  await installExample(name, log);
  const redis = await startRedis({ log, install });
  lifetime.defer(redis.stop);
  const celery = await ensurePython({ log, install });
  if ('missing' in celery) throw new BootstrapError(`the examples need Celery for Python: ${celery.missing}`);
  return runExample(example, { redis, celery, once, lifetime });
}
