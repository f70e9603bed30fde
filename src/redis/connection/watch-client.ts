/** Connects a watchdog to an ioredis client, and derives the watchdog's timeouts from the connection options. */

import { type Socket } from 'node:net';
import { type Redis } from 'ioredis';
import { type CompleteOptions } from '../base/options.ts';
import { commandBytes } from './command-bytes.ts';
import { startWatchdog, type Watchdog } from './watchdog.ts';

/**
 * Starts a watchdog that drops the client's connection if the server stops replying on it.
 * @param probe - resolves to true if the server replies on a new connection
 */
export function watchClient(client: Redis, options: CompleteOptions, probe: () => Promise<boolean>): Watchdog {
  const { connectTimeoutMs, replyTimeoutMs, maxBlockMs, probeAfterMs } = options;
  const replyLimitMs = replyTimeoutMs === null || maxBlockMs === Infinity ? null : replyTimeoutMs + maxBlockMs;
  const isInHandshake = (): boolean => client.status === 'connect';
  return startWatchdog(
    {
      bytesRead: () => (client.status === 'ready' || isInHandshake() ? client.stream.bytesRead : null),
      pending: () => client.commandQueue.length,
      pendingBytes: () => pendingBytes(client),
      unsentBytes: () => unsentBytes(client.stream),
      replyLimitMs: () => (isInHandshake() ? connectTimeoutMs : replyLimitMs),
      // How long the server may be silent before the watchdog pings it on a second connection, to tell a dead
      // connection from a slow server. Null means never: during the handshake, which has its own short timeout, and if
      // the reply timeout is disabled. `isSuspect` (another connection to this server is already silent) skips the
      // usual delay.
      probeAfterMs: (isSuspect) =>
        client.status !== 'ready' || replyLimitMs === null ? null : (isSuspect ? 0 : probeAfterMs) + maxBlockMs,
      probe,
      ping: () => void client.ping().catch(() => undefined),
      drop: (reason) => client.stream.destroy(reason),
    },
    options.healthCheckMs,
    checkIntervalMs(options),
  );
}

function pendingBytes({ commandQueue }: Redis): number {
  let bytes = 0;
  for (let at = 0; at < commandQueue.length; at += 1) bytes += commandBytes(commandQueue.peekAt(at)?.command);
  return bytes;
}

/**
 * Returns the number of bytes that the operating system has not yet accepted. Node.js counts them as written, and
 * exposes the remainder only on the internal handle that it uses for socket timeouts.
 */
function unsentBytes(socket: Socket): number {
  return (socket as { _handle?: { writeQueueSize?: number } | null })._handle?.writeQueueSize ?? 0;
}

/**
 * Returns the watchdog's check interval: a quarter of the shortest monitored timeout, clamped to between 10 ms and 1 s.
 */
function checkIntervalMs({ connectTimeoutMs, replyTimeoutMs, healthCheckMs, probeAfterMs }: CompleteOptions): number {
  const shortest = Math.min(connectTimeoutMs, replyTimeoutMs ?? Infinity, healthCheckMs ?? Infinity, probeAfterMs);
  return Math.min(Math.max(shortest / 4, 10), 1_000);
}
