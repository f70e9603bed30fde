/**
 * Whether a server answers on a new connection while an old one is silent. If it does, something between has forgotten the
 * old one; if not, the server itself is slow, and a new connection would help nobody. The connections of a process to one
 * server share a probe: while a server stands still, it is not to be flooded.
 */

import { type Socket } from 'node:net';
import { createClient, type ClientOptions } from './client.ts';
import { setTimeout } from '../../util/async/timers.ts';

const underway = new Map<string, Promise<boolean>>();

/** Never rejects. `name`: the same for all that would ask the same server. */
export function answersAnew(
  name: string,
  options: Pick<ClientOptions, 'username' | 'password' | 'dial'>,
  patienceMs: number,
): Promise<boolean> {
  const known = underway.get(name);
  if (known !== undefined) return known;
  const answer = ask(options, patienceMs).finally(() => underway.delete(name));
  underway.set(name, answer);
  return answer;
}

async function ask(
  { username, password, dial }: Pick<ClientOptions, 'username' | 'password' | 'dial'>,
  patienceMs: number,
): Promise<boolean> {
  const client = createClient({
    username,
    password,
    db: 0,
    clientName: null,
    dial: async (signal): Promise<Socket> => (await dial(signal)).unref(),
    nextTry: () => null,
    onReplyError: () => 'none',
    onLoading: () => undefined,
    probationMs: () => 0,
    accepts: () => true,
  });
  client.on('error', () => undefined);
  const timer = setTimeout(() => client.disconnect(), patienceMs);
  timer.unref();
  try {
    // After a standstill the server answers all in turn: whatever had reached it before the first is answered by the second.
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
