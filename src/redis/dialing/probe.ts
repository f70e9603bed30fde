/**
 * Checks whether a server replies on a new connection while an existing connection is silent. If it does, a firewall or
 * proxy has dropped the old connection. If it does not, the server itself is slow, and reconnecting would not help. All
 * connections of a process to one server share a probe, so that a stalled server is not flooded.
 */

import { type Socket } from 'node:net';
import { createClient, type ClientOptions } from './client.ts';
import { setTimeout } from '../../util/async/timers.ts';

const inFlight = new Map<string, Promise<boolean>>();

/**
 * Resolves to true if the server replies on a new connection. Never rejects. Concurrent calls with the same `name`
 * share one probe.
 */
export function probeServer(
  name: string,
  options: Pick<ClientOptions, 'username' | 'password' | 'dial'>,
  timeoutMs: number,
): Promise<boolean> {
  const known = inFlight.get(name);
  if (known !== undefined) return known;
  const result = runProbe(options, timeoutMs).finally(() => inFlight.delete(name));
  inFlight.set(name, result);
  return result;
}

async function runProbe(
  { username, password, dial }: Pick<ClientOptions, 'username' | 'password' | 'dial'>,
  timeoutMs: number,
): Promise<boolean> {
  const client = createClient({
    username,
    password,
    db: 0,
    clientName: null,
    dial: async (signal): Promise<Socket> => (await dial(signal)).unref(),
    shouldRetry: () => false,
    onReplyError: () => 'none',
    onLoading: () => undefined,
    probationMs: () => 0,
    accepts: () => true,
  });
  client.on('error', () => undefined);
  const timer = setTimeout(() => client.disconnect(), timeoutMs);
  timer.unref();
  try {
    // The caller drops its silent connection if this probe succeeds. But a stalled server that has just recovered might
    // answer our first PING before it answers that connection. Redis serves all waiting clients in turn, so by the
    // reply to a second PING it has answered that connection too, unless it is really dead.
    await client.ping();
    await client.ping();
    return true;
  } catch {
    return false;
  } finally {
    clearTimeout(timer);
    client.disconnect();
  }
}
