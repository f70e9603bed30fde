/**
 * Streams a job's changes over a WebSocket, one message per change, at the same path as the server-sent events.
 * Browsers cannot set headers on a WebSocket, so a client may pass its token as the subprotocols `['bearer', token]`.
 */
import type { IncomingHttpHeaders } from 'node:http';
import type { Request } from 'express';
import { WebSocketServer, type WebSocket } from 'ws';
import type { JobManager } from '../manager.ts';
import { JobDocument } from './documents.ts';
import { outgoingText } from './exit.ts';
import { toJson } from './schemas.ts';
import type { Upgrade } from './upgrade.ts';
import { setInterval, setTimeout } from '../../util/async/timers.ts';

/** Interval of the pings that keep proxies from closing an idle connection and that detect dead clients. */
const PING_MS = 25_000;
/** A client that reads nothing for this long is disconnected, because its unsent messages are buffered in memory. */
const SEND_TIMEOUT_MS = 30_000;

/** WebSocket close code for a server that shuts down (RFC 6455, 7.4.1). */
const GOING_AWAY = 1001;
/** Time that a client gets to complete the closing handshake before its connection is terminated. */
const CLOSING_MS = 1000;

/** Returns the headers with `Authorization` set to the bearer token from `Sec-WebSocket-Protocol`, if there is one. */
export function withSubProtocol(headers: IncomingHttpHeaders): IncomingHttpHeaders {
  const [scheme, token] = (headers['sec-websocket-protocol'] ?? '').split(',').map((text) => text.trim());
  return scheme === 'bearer' && token !== undefined ? { ...headers, authorization: `Bearer ${token}` } : headers;
}

export class JobSockets {
  readonly #manager: JobManager;
  // The server only sends, and ignores what clients send. `maxPayload` is small so that a client cannot make it buffer
  // a large message.
  readonly #server = new WebSocketServer({
    noServer: true,
    maxPayload: 1024,
    handleProtocols: (offered) => (offered.has('bearer') ? 'bearer' : false),
  });

  constructor(manager: JobManager) {
    this.#manager = manager;
  }

  accept(id: string, request: Request, { socket, head }: Upgrade): void {
    this.#server.handleUpgrade(request, socket, head, (client) => void this.#streamEvents(id, request, client));
  }

  /** Closes all WebSockets with the code "going away", so that clients do not assume that their job has finished. */
  close(): void {
    for (const client of this.#server.clients) {
      client.close(GOING_AWAY);
      setTimeout(() => client.terminate(), CLOSING_MS).unref();
    }
    this.#server.close();
  }

  async #streamEvents(id: string, request: Request, client: WebSocket): Promise<void> {
    const closed = new AbortController();
    client.on('close', () => closed.abort());
    client.on('error', () => client.terminate());
    const pings = startPings(client);
    try {
      for await (const job of this.#manager.events(id, { signal: closed.signal })) {
        await sendMessage(client, outgoingText(request, toJson(job), JobDocument));
      }
      client.close(1000);
    } catch {
      client.close(1011);
    } finally {
      clearInterval(pings);
    }
  }
}

function startPings(client: WebSocket): NodeJS.Timeout {
  let isAlive = true;
  client.on('pong', () => (isAlive = true));
  return setInterval(() => {
    if (!isAlive) {
      client.terminate();
      return;
    }
    isAlive = false;
    client.ping();
  }, PING_MS);
}

/**
 * Sends a message and resolves once it is written to the socket, so that at most one message is buffered per client.
 */
async function sendMessage(client: WebSocket, text: string): Promise<void> {
  const timer = setTimeout(() => client.terminate(), SEND_TIMEOUT_MS);
  try {
    await new Promise<void>((resolve, reject) => {
      client.send(text, (error) => (error ? reject(error) : resolve()));
    });
  } finally {
    clearTimeout(timer);
  }
}
