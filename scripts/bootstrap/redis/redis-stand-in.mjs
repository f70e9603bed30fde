/*
 * The quickstart's last resort: js-redis-server, an in-memory Redis substitute written in JavaScript. It runs in a
 * child process, so that it cannot block the script's event loop. Suitable only for a demo: not for tests, benchmarks
 * or durable data.
 */
import { startProgram, hasEnded, stopProgram } from '../processes.mjs';
import { inRoot } from '../paths.mjs';
import { freePort, waitForServer } from './redis-process.mjs';

/** @returns {Promise<import('./redis-process.mjs').OwnServer>} */
export async function startStandIn() {
  const port = await freePort();
  const child = startProgram(
    process.execPath,
    [inRoot('scripts', 'bootstrap', 'redis', 'stand-in-server.mjs'), String(port)],
    {
      stdio: ['ignore', 'ignore', 'pipe'],
    },
  );
  let words = '';
  child.stderr?.on('data', (chunk) => (words = (words + String(chunk)).slice(-4_000)));
  const url = `redis://127.0.0.1:${port}/0`;
  const stop = () => stopProgram(child, { graceMs: 2_000 });
  try {
    const version = await waitForServer(url, () =>
      hasEnded(child) ? (/^\w*Error.*$/m.exec(words)?.[0] ?? `it ended with code ${child.exitCode}`) : undefined,
    );
    return {
      url,
      host: '127.0.0.1',
      port,
      version: `js-redis-server (as ${version})`,
      databases: Array.from({ length: 16 }, (_, i) => i),
      stop,
    };
  } catch (error) {
    await stop();
    throw error;
  }
}
