/**
 * Passes WebSocket upgrade requests through the Express app, so that they get the same authentication, rate limits and
 * permission checks as other requests. The WebSocket route then takes over the connection.
 */
import { ServerResponse, type IncomingMessage, type Server } from 'node:http';
import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Express, Request, Response } from 'express';

export interface Upgrade {
  readonly socket: Socket;
  /** The first bytes of the upgraded stream, received together with the request. */
  readonly head: Buffer;
}

/** Java's client and `curl --http2` offer `Upgrade: h2c` with every request, which a server may ignore (RFC 9110, 7.8). */
export function opensWebSocket({ method, headers }: IncomingMessage): boolean {
  return method === 'GET' && headers.upgrade?.toLowerCase() === 'websocket';
}

const upgrades = new WeakMap<IncomingMessage, Upgrade>();

export function serveUpgrades(server: Server, app: Express): void {
  server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    socket.on('error', () => socket.destroy());
    // A server that listens on a port always passes a `net.Socket`, so this check only narrows the type.
    if (!(socket instanceof Socket)) throw new TypeError('the connection of an upgrade request is not a net.Socket');
    upgrades.set(request, { socket, head });
    const response = new ServerResponse(request);
    response.shouldKeepAlive = false;
    response.assignSocket(socket);
    // If the app answers with an ordinary HTTP response, such as 401, the upgrade is refused, so close the socket once
    // that response is sent. For an accepted upgrade `finish` never fires, because the WebSocket route detaches the
    // socket from the response.
    response.on('finish', () => socket.end());
    app(request, response);
  });
}

export function isUpgrade(request: Request): boolean {
  return upgrades.has(request);
}

/**
 * Detaches the socket of an upgrade request from its response and hands it to the caller. Returns undefined for other
 * requests.
 */
export function takeOver(request: Request, response: Response): Upgrade | undefined {
  const upgrade = upgrades.get(request);
  if (upgrade !== undefined) response.detachSocket(upgrade.socket);
  return upgrade;
}
