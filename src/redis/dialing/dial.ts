/**
 * Opens a socket to the active server: the server in the URL, the master that Sentinel reports, or the cluster node
 * that owns the hash slot. With rotating credentials, the returned socket is already authenticated.
 */

import { type Socket } from 'node:net';
import { type Visit } from './cluster-node.ts';
import { type HashSlot } from './cluster.ts';
import { isReplyError, replyCode } from '../base/errors.ts';
import { authenticate, currentCredentials } from '../address/credentials.ts';
import { handshake } from './handshake.ts';
import { type Login } from './login-renewal.ts';
import { discoverMaster } from './sentinel.ts';
import { openSocket } from './socket.ts';
import { type RedisServer } from '../address/url.ts';

export interface DialResult {
  readonly socket: Socket;
  /**
   * The rotating credentials that were used. Null if the credentials come from the URL, in which case ioredis
   * authenticates.
   */
  readonly login: Login | null;
}

export async function dial(
  server: RedisServer,
  slot: HashSlot | null,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<DialResult> {
  const { credentialSource: source, username, password, tls } = server;
  const login = source ? { source, credentials: await unlessAborted(currentCredentials(source), signal) } : null;
  const visit: Visit = (address, commands) => {
    const credentials =
      login?.credentials ?? (password === null || commands.length === 0 ? null : { username, password });
    if (credentials === null) return open([], address, commands);
    return authenticate(credentials, (args) => open([['AUTH', ...args]], address, commands));
  };
  const open = async (auth: readonly string[][], ...[address, commands]: Parameters<Visit>): ReturnType<Visit> => {
    const socketPath = address === server.address ? server.socketPath : null;
    const seedHost = slot === null ? undefined : server.address.host;
    const socket = await openSocket({ address, socketPath, tls, seedHost }, timeoutMs, signal);
    const replies = await handshake(socket, [...auth, ...commands], timeoutMs, signal);
    const [authReply] = replies.splice(0, auth.length);
    // Decide whether a failed AUTH is fatal. A server without a password rejects AUTH but still runs commands. For a
    // password from the URL, tolerate that as ioredis does, and fail only if the following command was refused with
    // NOAUTH. With credentials from a file or provider function (`login`), a failed AUTH is always fatal.
    const isLockedOut = isReplyError(replies[0]) && replyCode(replies[0]) === 'NOAUTH';
    if (isReplyError(authReply) && (login !== null || isLockedOut)) {
      socket.destroy();
      throw authReply;
    }
    return { socket, replies, send: (more) => handshake(socket, more, timeoutMs, signal) };
  };
  if (slot !== null && server.sentinel === null)
    return { socket: await slot.reachOwner(server.address, visit, signal), login };
  const address = server.sentinel ? await discoverMaster(server.sentinel, timeoutMs, signal) : server.address;
  return { socket: (await visit(address, [])).socket, login };
}

/**
 * Rejects as soon as the signal aborts, so that closing a connection does not wait for the user's credential provider.
 */
function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    signal.addEventListener('abort', () => reject(signal.reason as Error), { once: true });
    promise.then(resolve, reject);
  });
}
