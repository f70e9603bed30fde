/**
 * Entry point of the probe thread, which serves health checks and metrics over HTTP. It is a separate thread so that it
 * can respond immediately while tasks keep the worker's event loop busy.
 *
 *   /livez    200 while the worker's event loop is running; 503 once it has been blocked for longer than the limit at
 *             which the worker exits. Redis is not checked, because restarting the worker would not fix an outage.
 *   /readyz   200 while the worker is consuming messages
 *   /metrics  Prometheus text format; the previous response if the worker is too busy to produce a new one in time
 */
import { readlinkSync } from 'node:fs';
import { createServer, type RequestListener, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { constants, setPriority } from 'node:os';
import { parentPort, workerData } from 'node:worker_threads';
import { BEAT, CONSUMING, type ProbeCommand, type ProbeReport, type ProbeThreadData } from './protocol.ts';
import { setInterval } from '../../util/async/timers.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import { withTimeout } from '../../util/async/with-timeout.ts';

/** How long to wait for the worker's main thread to produce the metrics. */
const METRICS_TIMEOUT_MS = 2000;
/** Timeout for a client to send its complete HTTP request. */
const REQUEST_TIMEOUT_MS = 5000;

const { healthPort, metricsPort, host, shared, blockLimit } = workerData as ProbeThreadData;
let beat = Atomics.load(shared, BEAT);
let limit = Atomics.load(blockLimit, 0);
let beatAt = performance.now();
let watchedAt = performance.now();
let metrics: { readonly text: string; readonly contentType: string } | undefined;
/** The question to the worker's main thread that is under way. Concurrent HTTP requests share it. */
let asking: Promise<void> | undefined;
let onMetrics: (() => void) | undefined;
let warning: string | undefined;

const report = (what: ProbeReport): void => parentPort?.postMessage(what);

function watch(): void {
  const now = performance.now();
  const current = Atomics.load(shared, BEAT);
  const currentLimit = Atomics.load(blockLimit, 0);
  // This function runs every 500 ms. If it has not run for 5 s, the whole process was suspended, including this thread.
  // Restart the measurement, so that /livez does not report the pause as a blocked event loop in the worker.
  const wasStopped = now - watchedAt > 5000;
  watchedAt = now;
  if (current === beat && currentLimit === limit && !wasStopped) return;
  beat = current;
  limit = currentLimit;
  beatAt = now;
}

function livez(): [status: number, text: string] {
  const blocked = (performance.now() - beatAt) / 1000;
  return blocked <= limit ? [200, 'ok'] : [503, `the event loop has been blocked for ${Math.round(blocked)} s`];
}

function readyz(): [status: number, text: string] {
  return Atomics.load(shared, CONSUMING) === 1 ? [200, warning ?? 'ok'] : [503, 'the worker does not consume'];
}

function askForMetrics(): Promise<void> {
  report({ kind: 'metrics' });
  return withTimeout(METRICS_TIMEOUT_MS, new Promise<void>((resolve) => (onMetrics = resolve)));
}

async function serveMetrics(response: ServerResponse): Promise<void> {
  await (asking ??= askForMetrics().finally(() => (asking = undefined)));
  if (metrics === undefined) respond(response, 503, 'the worker is too busy to report its metrics');
  else respond(response, 200, metrics.text, metrics.contentType);
}

function respond(response: ServerResponse, status: number, text: string, type = 'text/plain; charset=utf-8'): void {
  response.writeHead(status, { 'content-type': type, 'cache-control': 'no-store' });
  response.end(type.startsWith('text/plain; charset') ? `${text}\n` : text);
}

function handler(hasHealth: boolean, hasMetrics: boolean): RequestListener {
  return (request, response) => {
    const path = (request.url ?? '').split('?')[0];
    if (request.method !== 'GET' && request.method !== 'HEAD') respond(response, 405, 'only GET and HEAD');
    else if (hasHealth && path === '/livez') respond(response, ...livez());
    else if (hasHealth && path === '/readyz') respond(response, ...readyz());
    else if (hasMetrics && path === '/metrics') void serveMetrics(response);
    else {
      const known = [...(hasHealth ? ['/livez', '/readyz'] : []), ...(hasMetrics ? ['/metrics'] : [])];
      respond(response, 404, `there is only ${known.join(', ')}`);
    }
  };
}

async function listen(port: number, hasHealth: boolean, hasMetrics: boolean): Promise<number> {
  const server = createServer(
    {
      requestTimeout: REQUEST_TIMEOUT_MS,
      headersTimeout: REQUEST_TIMEOUT_MS,
      connectionsCheckingInterval: 1000,
      maxHeaderSize: 8192,
    },
    handler(hasHealth, hasMetrics),
  );
  // Close idle sockets, so that a client that never reads its response cannot occupy one of the limited connections.
  server.timeout = 2 * REQUEST_TIMEOUT_MS;
  server.maxConnections = 100;
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    server.listen({ port, ...(host === null ? {} : { host }) }, resolve);
  });
  return (server.address() as AddressInfo).port;
}

async function start(): Promise<void> {
  // Share one server if both ports are equal. Port 0 means any free port, so two zeros still start two servers.
  const isSharedPort = healthPort !== null && healthPort === metricsPort && healthPort !== 0;
  const health = healthPort === null ? null : await listen(healthPort, true, isSharedPort);
  const own = metricsPort === null ? null : isSharedPort ? health : await listen(metricsPort, false, true);
  report({ kind: 'listening', healthPort: health, metricsPort: own });
}

parentPort?.on('message', (command: ProbeCommand) => {
  if (command.kind === 'metrics') {
    metrics = command;
    onMetrics?.();
  } else warning = command.text;
});

/**
 * Raises this thread's scheduling priority above the threads that run tasks, if permitted (as root or with
 * CAP_SYS_NICE). On Linux, each thread has its own priority, which is set by its thread id.
 */
function raisePriority(): void {
  try {
    const thread = readlinkSync('/proc/thread-self').split('/').at(-1);
    setPriority(Number(thread), constants.priority.PRIORITY_HIGH);
  } catch {
    // Raising the priority needs Linux and special privileges. Without it, the probes still work but respond more
    // slowly under load.
  }
}

raisePriority();
setInterval(watch, 500);
try {
  await start();
} catch (error) {
  report({ kind: 'failed', message: errorMessage(error) });
}
