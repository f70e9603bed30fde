/**
 * Measures how long 40 jobs that each call one quick task take on a worker with two processes
 * (docs/contributing/performance.md). The children are queued behind all parents, so each parent must be suspended.
 *
 * Usage, after a build: node scripts/bench/parents.mjs
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Celeriac } from '../../dist/index.js';
import { log } from '../bootstrap/log.mjs';
import { ProcessTree } from './process-tree.mjs';
import { startServer } from './server.mjs';

const PARENTS = 40;

const dist = join(import.meta.dirname, '..', '..', 'dist');
const server = await startServer(log);
const urls = { brokerUrl: server.brokerUrl, resultBackend: server.backendUrl };
const app = new Celeriac('parents', urls);
const cwd = mkdtempSync(join(tmpdir(), 'celeriac-parents-'));
const tasks = `import { Celeriac } from '${pathToFileURL(join(dist, 'index.js')).href}';
export const app = new Celeriac('parents', ${JSON.stringify(urls)});
const now = app.task('now', () => Date.now());
app.task('parent', { bind: true, job: true }, (task) => task.call('child', now.s()));`;

let worker;
try {
  writeFileSync(join(cwd, 'tasks.mjs'), tasks);
  const results = [await app.sendTask('now')];
  for (let sent = 0; sent < PARENTS; sent += 1) results.push(await app.sendTask('parent'));
  const args = [join(dist, 'cli', 'main.js'), '-A', './tasks.mjs', 'worker', '-P', 'prefork', '-c', '2'];
  worker = new ProcessTree({ file: process.execPath, args, cwd });
  const ended = Promise.all(results.map((result) => result.get({ timeout: 120 })));
  const [startMs] = await Promise.race([ended, worker.untilDeath()]);
  console.log(`${PARENTS} parents on two processes: ${((Date.now() - startMs) / 1000).toFixed(1)} s`);
} finally {
  await worker?.stop();
  await app.close();
  await server.stop();
  rmSync(cwd, { recursive: true, force: true });
}
