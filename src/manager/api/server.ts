/** Runs the HTTP server of the API, starts the manager's background work, and shuts both down gracefully. */
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { isIP } from 'node:net';
import { ConfigError } from '../../errors.ts';
import { setInterval, setTimeout } from '../../util/async/timers.ts';
import type { JobManager } from '../manager.ts';
import { createApi, type ApiOptions } from './app.ts';
import { isLoopback } from './loopback.ts';
import { opensWebSocket, serveUpgrades } from './upgrade.ts';

export interface ServeOptions extends ApiOptions {
  /** Address to listen on. @defaultValue 127.0.0.1 */
  readonly host?: string;
  /** Port to listen on, or 0 for any free port. @defaultValue 8000 */
  readonly port?: number;
}

export interface RunningServer {
  readonly host: string;
  readonly port: number;
  readonly url: string;
  /** Finishes the requests in progress and closes the server. Idempotent. */
  stop(): Promise<void>;
}

/** Maximum time that shutdown waits for requests in progress. */
const STOP_MS = 5000;
const IDLE_CHECK_MS = 50;

const SERVER_OPTIONS = {
  shouldUpgradeCallback: opensWebSocket,
  /**
   * How long an idle keep-alive connection stays open. It exceeds the usual 60 s of load balancers, so that they close
   * it first. Otherwise they could send a request on a connection that this server is just closing.
   */
  keepAliveTimeout: 75_000,
  headersTimeout: 30_000,
  /**
   * Timeout for receiving a whole request. The size limit does not stop a client that sends a small body very slowly.
   */
  requestTimeout: 60_000,
  connectionsCheckingInterval: 5000,
};
/** Socket inactivity timeout. It closes the connection of a client that stops reading its response. */
const IDLE_MS = 120_000;

/**
 * Starts the API server.
 * @throws ConfigError if no authentication method is configured, or if open access is enabled on a non-loopback
 * address. Errors from `listen`, such as EADDRINUSE, are passed through.
 */
export async function serve(
  manager: JobManager,
  { host = '127.0.0.1', port = 8000, ...options }: ServeOptions = {},
): Promise<RunningServer> {
  if (manager.app.config.celeriacManagerOpenAccess && !isLoopback(host)) {
    throw new ConfigError(`celeriac_manager_open_access requires a loopback address, not ${host}`);
  }
  const api = await createApi(manager, options);
  const { app } = api;
  const server = createServer(SERVER_OPTIONS, app);
  server.timeout = IDLE_MS;
  serveUpgrades(server, app);
  await once(server.listen(port, host), 'listening');
  const address = server.address() as AddressInfo;
  const stopAll = (): Promise<void> => stop(server, () => api.closeStreams()).then(() => api.stop());
  try {
    await api.start();
  } catch (error) {
    // Close the server again. Ignore errors of this cleanup, so that they do not replace the startup error that is
    // rethrown below.
    await stopAll().catch(() => undefined);
    throw error;
  }
  let stopping: Promise<void> | undefined;
  return {
    host,
    port: address.port,
    url: `http://${isIP(host) === 6 ? `[${host}]` : host}:${address.port}`,
    stop: () => (stopping ??= stopAll()),
  };
}

/**
 * Closes the server gracefully, and forcibly after `STOP_MS`.
 * @param closeStreams - closes the event streams and WebSockets, which otherwise stay open until their job finishes.
 */
async function stop(server: Server, closeStreams: () => void): Promise<void> {
  const closed = new Promise<void>((resolve) => server.close(() => resolve()));
  closeStreams();
  // `server.close` waits for all connections, and a keep-alive connection stays open after its request has finished.
  // Keep closing the connections that have become idle, and close all remaining ones after STOP_MS.
  const idleCheck = setInterval(() => server.closeIdleConnections(), IDLE_CHECK_MS);
  const timer = setTimeout(() => server.closeAllConnections(), STOP_MS);
  await closed;
  clearInterval(idleCheck);
  clearTimeout(timer);
}
