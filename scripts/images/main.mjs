/*
 * Builds and tests the container images: Dockerfile, flower.Dockerfile, and the one that `celeriac init` writes. Uses
 * Docker if its daemon is reachable, otherwise Buildah (as root on Debian). The last line of output has the same format
 * as that of `npm test`.
 *
 * Usage: npm run test:images -- [--install]
 *   --install   as root, lets apt install Buildah if it is missing (implied by CI=true)
 */
import '../bootstrap/node-version.mjs';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build } from '../bootstrap/build.mjs';
import { openLifetime } from '../bootstrap/lifetime.mjs';
import { BootstrapError, explain, log, secondsSince } from '../bootstrap/log.mjs';
import { ensureNodeModules } from '../bootstrap/node-modules.mjs';
import { inRoot } from '../bootstrap/paths.mjs';
import { ensurePython } from '../bootstrap/python.mjs';
import { startRedis } from '../bootstrap/redis/redis.mjs';
import { closingLine, isGood, NOTHING } from '../test/tally.mjs';
import { checks, FLOWER, WORKER } from './checks.mjs';
import { findEngine } from './engine.mjs';

const lifetime = openLifetime();
const tally = { ...NOTHING };
try {
  const engine = await findEngine(log);
  if ('missing' in engine) {
    log.step('images', `nothing here can build an image: ${engine.missing}`);
    tally.skipped = checks.length;
  } else {
    await testImages(engine);
  }
} catch (error) {
  if (!lifetime.isStopping()) log.step('images', `FAILED  ${explain(error)}`);
  tally.failed += 1;
}
await lifetime.close();
process.stdout.write(`${closingLine(tally)}\n`);
process.exitCode = isGood(tally) ? 0 : 1;

/** @param {import('./engine.mjs').Engine} engine */
async function testImages(engine) {
  await ensureNodeModules({ log });
  await build({ log });
  const celery = await ensurePython({ log });
  if ('missing' in celery) throw new BootstrapError(`no Python Celery to call the workers: ${celery.missing}`);
  const server = await startRedis({ log });
  lifetime.defer(server.stop);
  const folder = mkdtempSync(join(tmpdir(), 'celeriac-images-'));
  lifetime.defer(() => rmSync(folder, { recursive: true, force: true }));

  for (const [tag, file] of /** @type {const} */ ([
    [WORKER, 'Dockerfile'],
    [FLOWER, 'flower.Dockerfile'],
  ])) {
    const startedAt = performance.now();
    await engine.build({ tag, context: inRoot(), file: inRoot(file) });
    const size = Math.round(await engine.megabytesOf(tag));
    log.step('images', `${engine.name} built ${tag}: ${size} MB (${secondsSince(startedAt)})`);
  }

  const databases = [...server.databases];
  const redis = () => server.urlOf(databases.shift() ?? 0);
  for (const [sentence, test] of checks) {
    const startedAt = performance.now();
    try {
      await test({ engine, redis, folder, python: celery.python });
      tally.passed += 1;
      log.step('images', `passed  ${sentence} (${secondsSince(startedAt)})`);
    } catch (error) {
      if (lifetime.isStopping()) return;
      tally.failed += 1;
      log.step('images', `FAILED  ${sentence}\n${explain(error)}`);
    }
  }
}
