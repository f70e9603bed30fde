/**
 * Measures the latency of health probes while the worker's event loop is saturated. A bare HTTP server in another
 * process is probed alternately, as the machine's baseline.
 */
import { join } from 'node:path';
import { request } from 'node:http';
import { Celeriac } from 'celeriac';
import { projectRoot } from '../bench/places.mjs';
import { ProcessTree } from '../bench/process-tree.mjs';
import { until } from '../bench/until.mjs';

const PORT = 18_080;
const BARE_PORT = 18_081;
const BACKLOG = 300_000;
const BATCH = 5000;
const PROBES = 2000;
const MOST_MS = 50;

/** @returns {Promise<boolean>} whether the p99 latency is within MOST_MS, or within 1.5 times the baseline's */
export async function measureProbes({ server, log }) {
  const node = (...args) =>
    new ProcessTree({ file: process.execPath, args, cwd: projectRoot, env: { CELERY_BROKER_URL: server.brokerUrl } });
  const client = new Celeriac('soak', { brokerUrl: server.brokerUrl, taskIgnoreResult: true });
  for (let sent = 0; sent < BACKLOG; sent += BATCH)
    await Promise.all(Array.from({ length: BATCH }, (_, i) => client.sendTask('soak.add', { args: [i, 1] })));
  const app = join(import.meta.dirname, 'memory-app.mjs');
  const worker = node('dist/cli/main.js', '-A', app, 'worker', '-l', 'error', '--health-port', String(PORT));
  const bare = node('-e', `require('http').createServer((_, res) => res.end('ok')).listen(${BARE_PORT}, '127.0.0.1')`);
  try {
    const isUp = (port) =>
      ask(port).then(
        () => true,
        () => false,
      );
    await until(async () => (await isUp(PORT)) && (await isUp(BARE_PORT)), {
      what: 'both answer',
      milliseconds: 60_000,
    });
    const redis = server.connect(0);
    const times = { [PORT]: [], [BARE_PORT]: [] };
    const before = await redis.llen('celery');
    const startedAt = performance.now();
    for (let probe = 0; probe < PROBES; probe += 1)
      for (const port of [PORT, BARE_PORT]) times[port].push(await ask(port));
    const left = await redis.llen('celery');
    redis.disconnect();
    const rate = ((before - left) / (performance.now() - startedAt)) * 1000;
    log.step(
      'soak',
      `the worker ran ${rate.toFixed(0)} tasks a second meanwhile${left === 0 ? ', and came to the end of them' : ''}`,
    );
    const p = (port, part) => times[port].sort((a, b) => a - b)[Math.floor(part * PROBES)];
    for (const [name, port] of [
      ['/livez', PORT],
      ['a bare server', BARE_PORT],
    ])
      log.step(
        'soak',
        `${name}: p50 ${p(port, 0.5).toFixed(1)} ms, p99 ${p(port, 0.99).toFixed(1)} ms, longest ${p(port, 0.9999).toFixed(1)} ms`,
      );
    return p(PORT, 0.99) <= Math.max(MOST_MS, 1.5 * p(BARE_PORT, 0.99));
  } finally {
    await client.close();
    await worker.stop();
    await bare.stop();
  }
}

/** Returns the milliseconds from opening a connection to the end of the response, as for a Kubernetes probe. */
function ask(port) {
  const startedAt = performance.now();
  return new Promise((resolve, reject) => {
    const asked = request({ port, host: '127.0.0.1', path: '/livez', agent: false }, (response) => {
      response.resume();
      response.once('end', () => resolve(performance.now() - startedAt));
    });
    asked.once('error', reject);
    asked.end();
  });
}
