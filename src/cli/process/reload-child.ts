/**
 * Code for the child process (a worker or beat) that `worker --reload` or `dev` starts and restarts. In any other
 * process these functions do nothing.
 */
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { connect } from 'node:net';
import { brokerSettings } from '../../broker/base/settings.ts';
import type { CoreApp } from '../../client/app.ts';
import type { Config } from '../../config/config.ts';
import { pause } from '../../util/async/sleep.ts';
import { COMPOSE_FILES } from '../base/new-project.ts';
import { warn } from '../base/printing.ts';
import { respawnReason } from './respawn.ts';

/** The IPC message with which the child tells the `--reload` parent process that it has started. */
export const READY = 'celeriac:ready';

const REDIS_PORT = 6379;
const POLL_INTERVAL_MS = 250;

const isReloaded = respawnReason === 'reload';

/** Stops this process if its parent dies, which closes the IPC channel. */
export function stopWithParent(): void {
  if (!isReloaded) return;
  const stop = (): boolean => process.kill(process.pid, 'SIGTERM');
  if (process.connected) process.on('disconnect', stop);
  else stop();
  // The listener would keep the process alive, which hides an import that never finishes.
  process.channel?.unref();
}

export function reportReady(): void {
  // `process.send` fails if the `--reload` parent has just died. Pass an empty callback to discard that error, which
  // Node.js would otherwise emit as an unhandled `error` event.
  if (isReloaded) process.send?.(READY, undefined, undefined, () => undefined);
}

/** Says that a worker without `-B` does not send the app's periodic tasks. In development, a beat rarely runs beside it. */
export async function warnOfPeriodicTasks(app: CoreApp): Promise<void> {
  if (!isReloaded) return;
  const { hasOwnEntries } = await import('../../beat/manage.ts');
  if (hasOwnEntries(app)) warn("This worker does not send the app's periodic tasks. To send them, add -B.");
}

/**
 * If the broker is on this machine and is not running, prints how to start it, and waits for it. Other connection
 * errors are ignored here, because the worker or beat reports them when it connects.
 */
export async function waitForLocalRedis(config: Config): Promise<void> {
  if (!isReloaded) return;
  const [server, ...others] = brokerSettings(config, 'read').target.servers;
  if (others.length > 0 || server.socketPath !== null || server.sentinel !== null) return;
  const { host, port } = server.address;
  if (!['localhost', '127.0.0.1', '::1'].includes(host) || !(await isRefused(host, port))) return;
  const docker =
    port === REDIS_PORT && COMPOSE_FILES.some((file) => existsSync(file))
      ? 'docker compose up -d redis'
      : `docker run -d -p 127.0.0.1:${port}:${REDIS_PORT} redis:8`;
  const native = port === REDIS_PORT ? 'redis-server' : `redis-server --port ${port}`;
  warn(`Waiting for Redis on port ${port}. Start it in another terminal with "${docker}" or "${native}".`);
  while (await isRefused(host, port)) await pause(POLL_INTERVAL_MS);
}

async function isRefused(host: string, port: number): Promise<boolean> {
  const socket = connect({ host, port });
  try {
    await once(socket, 'connect');
    return false;
  } catch (error) {
    // If the host resolves to several addresses, as `localhost` does (IPv4 and IPv6), Node.js tries each and wraps
    // their errors in an AggregateError.
    const errors: unknown[] = error instanceof AggregateError ? error.errors : [error];
    return errors.some((each) => (each as NodeJS.ErrnoException).code === 'ECONNREFUSED');
  } finally {
    socket.destroy();
  }
}
