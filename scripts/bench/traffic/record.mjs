#!/usr/bin/env node
/**
 * Records the realistic traffic again: record.py publishes it to a temporary Redis, and the queue is saved byte for byte.
 * The recording is committed, so every run replays the same messages and needs neither Python nor Sentry's SDK.
 *
 * Usage: node scripts/bench/traffic/record.mjs      (CELERIAC_PYTHON selects another Python with Celery and sentry-sdk)
 */
import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { log } from '../../bootstrap/log.mjs';
import { ensurePython } from '../../bootstrap/python.mjs';
import { run } from '../../bootstrap/run.mjs';
import { recording, workers } from '../places.mjs';
import { cleanEnv } from '../process-tree.mjs';
import { startServer } from '../server.mjs';
import { QUEUE } from '../workloads/envelope.mjs';

const { python, missing } = process.env.CELERIAC_PYTHON
  ? { python: process.env.CELERIAC_PYTHON }
  : await ensurePython({ log, forTests: true });
if (python === undefined) throw new Error(missing);

const server = await startServer(log);
const broker = server.connect(0);
try {
  const script = fileURLToPath(new URL('record.py', import.meta.url));
  const { stdout } = await run(python, [script, server.brokerUrl], { env: { ...cleanEnv(), PYTHONPATH: workers } });
  const results = JSON.parse(stdout);
  const messages = (await broker.lrange(QUEUE, 0, -1)).reverse();
  const samples = messages.map((message, index) => ({ message, result: results[index] }));
  writeFileSync(recording, gzipSync(JSON.stringify(samples), { level: 9 }));
  const sizes = messages.map((message) => Buffer.byteLength(message));
  const mean = Math.round(sizes.reduce((sum, size) => sum + size) / sizes.length);
  console.log(
    `Recorded ${sizes.length} messages of ${Math.min(...sizes)} to ${Math.max(...sizes)} bytes, mean ${mean}.`,
  );
} finally {
  broker.disconnect();
  await server.stop();
}
