/**
 * Measures the job manager's API under costly requests: lists of jobs with large results, event stream clients that
 * never read, and request bodies that never end. Runs on loopback.
 */
import { randomUUID } from 'node:crypto';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Celeriac, JobManager } from 'celeriac';
import { projectRoot } from '../bench/places.mjs';
import { ProcessTree } from '../bench/process-tree.mjs';
import { until } from '../bench/until.mjs';

const PORT = 18_082;
const KEY = 'soak-key-0123456789';
const URL = `http://127.0.0.1:${PORT}/api/v1`;
const RESULTS = 300;
const MEGABYTE = 1_000_000;
const SILENT = 20;
const CHANGES = 100;
/** The allowed memory growth of a newly started manager while it serves the lists, in MiB. */
const MOST_MEBIBYTES = 250;
/** The allowed memory growth for clients that never read: about 30% of the data that is addressed to them. */
const MOST_SILENT_MEBIBYTES = 600;
const MOST_LIST_MS = 2000;

/** @returns {Promise<boolean>} whether all measurements are within their limits */
export async function measureApi({ server, log }) {
  const { brokerUrl, backendUrl } = server;
  const app = new Celeriac('soak', { brokerUrl, resultBackend: backendUrl });
  const jobs = new JobManager(app);
  const manager = new ProcessTree({
    file: process.execPath,
    args: [
      'dist/cli/main.js',
      '-A',
      join(import.meta.dirname, 'memory-app.mjs'),
      'manager',
      '--port',
      String(PORT),
      '-l',
      'error',
    ],
    cwd: projectRoot,
    env: {
      CELERY_BROKER_URL: brokerUrl,
      CELERY_RESULT_BACKEND: backendUrl,
      CELERIAC_MANAGER_API_KEYS: JSON.stringify({ soak: { key: KEY, role: 'admin' } }),
    },
  });
  try {
    await until(async () => (await ask('/health-check/redis').catch(() => 0)) === 200, {
      what: 'the manager answers',
      milliseconds: 60_000,
    });
    const parts = [
      await lists({ jobs, manager, log }),
      await silentClients({ jobs, manager, log }),
      await endlessBodies(log),
    ];
    return parts.every((isWell) => isWell);
  } finally {
    await jobs.close();
    await app.close();
    await manager.stop();
  }
}

async function lists({ jobs, manager, log }) {
  const { store, backend } = await jobs.parts();
  const result = 'x'.repeat(MEGABYTE);
  for (let i = 0; i < RESULTS; i += 1) {
    const id = randomUUID();
    await store.changeMeta(id, () => ({
      task_name: 'soak.add',
      created_at: new Date().toISOString(),
      status: 'completed',
    }));
    await backend.store({ taskId: id, state: 'SUCCESS', result, traceback: null, children: [] });
    await store.index([{ id, createdMs: Date.now(), status: 'completed', jobType: null, userId: null }]);
  }
  const memory = watchMemory(manager);
  const others = [];
  let isListed = false;
  const asking = (async () => {
    while (!isListed) others.push(await timed(() => ask('/jobs/nobody')));
  })();
  const took = [];
  for (let i = 0; i < 5; i += 1) took.push(await timed(() => ask(`/jobs?limit=${RESULTS}`)));
  isListed = true;
  await asking;
  const grown = memory.stop();
  const longest = Math.max(...took.map(({ ms }) => ms));
  const refused = [...took, ...others].filter(({ value }) => value !== 200 && value !== 404).length;
  log.step(
    'soak',
    `a list of ${RESULTS} jobs with results of 1 MB: ${longest.toFixed(0)} ms at most, ${grown.toFixed(0)} MiB more memory; others waited ${Math.max(...others.map(({ ms }) => ms)).toFixed(0)} ms at most, ${refused} of ${others.length} were refused`,
  );
  return longest <= MOST_LIST_MS && grown <= MOST_MEBIBYTES && refused === 0;
}

async function silentClients({ jobs, manager, log }) {
  const id = await jobs.createJob('soak.nobody');
  const { backend } = await jobs.parts();
  const memory = watchMemory(manager);
  const clients = Array.from({ length: SILENT }, () =>
    open(`GET /api/v1/jobs/${id}/events HTTP/1.1`, { reads: false }),
  );
  const blob = 'x'.repeat(MEGABYTE);
  for (let i = 0; i < CHANGES; i += 1) {
    await backend.store({ taskId: id, state: 'PROGRESS', result: { current: i, blob }, traceback: null, children: [] });
    await sleep(20);
  }
  const startedAt = performance.now();
  // A socket that is never read does not notice that the server closed it. A write detects that.
  await until(
    () => {
      for (const { socket } of clients) if (!socket.destroyed) socket.write('\r\n');
      return clients.every(({ socket }) => socket.destroyed);
    },
    { what: 'who never reads is let go', milliseconds: 120_000 },
  );
  const grown = memory.stop();
  const seconds = (performance.now() - startedAt) / 1000;
  log.step(
    'soak',
    `${SILENT} clients that never read ${CHANGES} events of 1 MB: ${grown.toFixed(0)} MiB more memory, all let go ${seconds.toFixed(0)} s after the last`,
  );
  return grown <= MOST_SILENT_MEBIBYTES;
}

async function endlessBodies(log) {
  const clients = Array.from({ length: SILENT }, () =>
    open('POST /api/v1/jobs HTTP/1.1', { reads: true, headers: 'Transfer-Encoding: chunked\r\n', key: 'a wrong one' }),
  );
  const { ms } = await timed(() =>
    until(
      () => {
        for (const { socket } of clients) if (!socket.destroyed) socket.write('1\r\n \r\n');
        return clients.every(({ socket }) => socket.destroyed);
      },
      { what: 'bodies without an end are cut off', milliseconds: 60_000 },
    ),
  );
  log.step('soak', `${SILENT} bodies that never end, without a right to ask: cut off after ${ms.toFixed(0)} ms`);
  return true;
}

function open(line, { reads, headers = '', key = KEY }) {
  const socket = connect(PORT, '127.0.0.1');
  socket.on('error', () => socket.destroy());
  socket.write(`${line}\r\nHost: 127.0.0.1\r\nX-API-Key: ${key}\r\n${headers}\r\n`);
  if (reads) socket.resume();
  return { socket };
}

/** Samples the manager's memory. `stop` returns the peak growth since this call, in MiB. */
function watchMemory(manager) {
  const before = manager.anonymousMebibytes();
  let most = before;
  const look = () => (most = Math.max(most, manager.anonymousMebibytes()));
  const timer = setInterval(look, 50);
  return {
    stop: () => {
      clearInterval(timer);
      look();
      return most - before;
    },
  };
}

async function ask(path) {
  const response = await fetch(URL + path, { headers: { 'x-api-key': KEY } });
  await response.arrayBuffer();
  return response.status;
}

async function timed(work) {
  const startedAt = performance.now();
  const value = await work();
  return { value, ms: performance.now() - startedAt };
}
