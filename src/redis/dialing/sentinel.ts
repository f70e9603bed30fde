/**
 * Discovers the master's address through Sentinel. Uses the first Sentinel that knows the master, considers it alive,
 * and sees enough other Sentinels. Counterpart: redis-py sentinel.py discover_master, 6.4.
 */

import { type Socket } from 'node:net';
import { BrokerConnectionError } from '../../errors.ts';
import { createClient } from './client.ts';
import { asError, explain, withoutArguments } from '../base/errors.ts';
import { openSocket } from './socket.ts';
import { type RedisAddress, type SentinelSettings } from '../address/url.ts';
import { setTimeout } from '../../util/async/timers.ts';

/** For each list of Sentinels, the index of the Sentinel that last returned the master's address. */
const lastUsedIndex = new Map<string, number>();

/**
 * Returns the master's address. Called for every new connection, and starts with the Sentinel that last returned an
 * address.
 *
 * @throws BrokerConnectionError with the reason why each Sentinel failed.
 */
export async function discoverMaster(
  settings: SentinelSettings,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<RedisAddress> {
  const failures: string[] = [];
  const name = JSON.stringify([settings.masterName, settings.sentinels]);
  const first = lastUsedIndex.get(name) ?? 0;
  for (let offset = 0; offset < settings.sentinels.length; offset += 1) {
    const index = (first + offset) % settings.sentinels.length;
    const sentinel = settings.sentinels[index] as RedisAddress;
    signal.throwIfAborted();
    try {
      const state = await querySentinel(sentinel, settings, timeoutMs, signal);
      const address = masterAddress(state, settings);
      if (typeof address !== 'string') {
        lastUsedIndex.set(name, index);
        return address;
      }
      failures.push(`${sentinel.host}:${sentinel.port}: ${address}`);
    } catch (error) {
      const reason = explain(withoutArguments(asError(error)));
      failures.push(`${sentinel.host}:${sentinel.port}: ${reason.message}`);
    }
  }
  throw new BrokerConnectionError(
    `no Sentinel knows a usable master "${settings.masterName}" (${failures.join('; ')})`,
  );
}

/** Returns the master's address from a Sentinel's reply, or a string that explains why the reply is not usable. */
function masterAddress(state: ReadonlyMap<string, string>, settings: SentinelSettings): RedisAddress | string {
  const flags = (state.get('flags') ?? '').split(',');
  const down = flags.find((flag) => flag === 's_down' || flag === 'o_down');
  if (down) return `reports the master as down (${down})`;
  if (!flags.includes('master')) return `"${settings.masterName}" is not a master (${flags.join(',')})`;
  const others = Number(state.get('num-other-sentinels') ?? 0);
  if (others < settings.minOtherSentinels) {
    return `sees ${others} other Sentinels, min_other_sentinels is ${settings.minOtherSentinels}`;
  }
  const host = state.get('ip');
  const port = Number(state.get('port'));
  if (!host || !Number.isInteger(port) || port < 1 || port > 65_535) return 'gave no address';
  return { host, port };
}

async function querySentinel(
  sentinel: RedisAddress,
  settings: SentinelSettings,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, string>> {
  const failure: { error: Error | null } = { error: null };
  const { replyTimeoutMs = timeoutMs, connectTimeoutMs = replyTimeoutMs } = settings;
  let timer: NodeJS.Timeout | undefined;
  const expire = (): void => {
    failure.error = new BrokerConnectionError(`no reply within ${replyTimeoutMs / 1000} s`);
    client.stream.destroy();
  };
  const client = createClient({
    username: settings.username,
    password: settings.password,
    db: 0,
    clientName: null,
    dial: async (own): Promise<Socket> => {
      const endpoint = { address: sentinel, socketPath: null, tls: settings.tls };
      const socket = await openSocket(endpoint, connectTimeoutMs, AbortSignal.any([own, signal]));
      timer = setTimeout(expire, replyTimeoutMs);
      return socket;
    },
    shouldRetry: () => false,
    onReplyError: () => 'none',
    onLoading: () => undefined,
    probationMs: () => 0,
    accepts: () => true,
  });
  client.on('error', (error: Error) => (failure.error = error));
  try {
    const reply: unknown = await client.call('SENTINEL', 'MASTER', settings.masterName);
    if (!Array.isArray(reply)) return new Map();
    const words = reply as readonly string[];
    return new Map(words.flatMap((word, index) => (index % 2 === 0 ? [[word, words[index + 1] ?? '']] : [])));
  } catch (error) {
    throw failure.error ?? error;
  } finally {
    clearTimeout(timer);
    client.disconnect();
  }
}
