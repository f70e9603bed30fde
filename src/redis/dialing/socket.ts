/** Opens a TCP, TLS or Unix socket. A timeout or an abort destroys the socket and removes its timer and listeners. */

import { connect as connectTcp, isIP, type Socket } from 'node:net';
import { checkServerIdentity, connect as connectTls, type ConnectionOptions } from 'node:tls';
import { BrokerConnectionError } from '../../errors.ts';
import { tlsOptions, type TlsSettings } from '../address/tls.ts';
import { type RedisAddress } from '../address/url.ts';
import { setTimeout } from '../../util/async/timers.ts';

export interface Endpoint {
  readonly address: RedisAddress;
  readonly socketPath: string | null;
  readonly tls: TlsSettings | null;
  /**
   * The hostname from the Redis Cluster URL. Nodes announce their own addresses, but their certificates may be valid
   * only for this name.
   */
  readonly seedHost?: string | undefined;
}

/**
 * Resolves to a connected socket, after the TLS handshake if there is one. Rejects with the error from the operating
 * system or OpenSSL, with BrokerConnectionError after `timeoutMs`, or with the signal's reason.
 */
export async function openSocket(endpoint: Endpoint, timeoutMs: number, signal: AbortSignal): Promise<Socket> {
  const { host, port } = endpoint.address;
  const tls = endpoint.tls ? await tlsOptions(endpoint.tls) : null;
  signal.throwIfAborted();
  const socket = tls
    ? connectTls({ ...namesOf(host, endpoint.seedHost ?? host), ...tls, host, port })
    : endpoint.socketPath === null
      ? connectTcp({ host, port })
      : connectTcp({ path: endpoint.socketPath });

  return new Promise<Socket>((resolve, reject) => {
    let isSettled = false;
    const settle = (): void => {
      isSettled = true;
      clearTimeout(timer);
      signal.removeEventListener('abort', abort);
      socket.off(tls ? 'secureConnect' : 'connect', succeed);
      socket.off('close', closed);
    };
    const fail = (error: Error): void => {
      settle();
      socket.destroy();
      reject(error);
    };
    const succeed = (): void => {
      settle();
      resolve(socket);
    };
    const closed = (): void =>
      fail(new BrokerConnectionError('the server closed the connection while it was being opened'));
    const abort = (): void =>
      fail(
        signal.reason instanceof Error
          ? signal.reason
          : new BrokerConnectionError('the connection attempt was aborted'),
      );
    const expire = (): void => {
      if (isSettled) return;
      const seconds = timeoutMs / 1000;
      fail(
        new BrokerConnectionError(
          tls && !socket.connecting
            ? `no TLS handshake within ${seconds} s: the server probably does not speak TLS at this port (then use redis://)`
            : `no connection within ${seconds} s (is the host reachable, is a firewall blocking it?)`,
        ),
      );
    };
    // `setImmediate` lets Node process pending socket events before the timeout takes effect. If the event loop was
    // blocked, the timer fires first even though the connection succeeded in time.
    const timer = setTimeout(() => setImmediate(expire), timeoutMs);
    signal.addEventListener('abort', abort, { once: true });
    // Unlike the other listeners, this one stays after the socket has connected. An `error` event without a listener
    // would crash the process, and ioredis adds its own only later.
    socket.on('error', fail);
    socket.once('close', closed);
    socket.once(tls ? 'secureConnect' : 'connect', succeed);
  });
}

function namesOf(host: string, seedHost: string): ConnectionOptions {
  const servername = [host, seedHost].find((name) => !isIP(name));
  return {
    ...(servername === undefined ? {} : { servername }),
    checkServerIdentity: (_name, cert) => checkServerIdentity(host, cert) && checkServerIdentity(seedHost, cert),
  };
}
