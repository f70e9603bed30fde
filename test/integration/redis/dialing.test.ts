/** The first commands on a new socket, and the probe of a silent connection, against servers that misbehave. */
import { describe, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { handshake } from '../../../src/redis/dialing/handshake.ts';
import { probeServer } from '../../../src/redis/dialing/probe.ts';
import { onCleanup } from '../../support/fixture.ts';
import { startServer } from '../../support/redis.ts';

async function open(port: number): Promise<Socket> {
  const socket = connect(port, '127.0.0.1');
  onCleanup(() => void socket.destroy());
  await once(socket, 'connect');
  return socket;
}

/** Starts a server that calls `respond` for the first data of a connection, and never closes one itself. */
async function serve(respond: (socket: Socket) => unknown): Promise<number> {
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    onCleanup(() => void socket.destroy());
    socket.on('error', () => undefined).once('data', () => respond(socket));
  });
  onCleanup(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

describe('a handshake fails and destroys its socket', () => {
  const full = 'ERR max number of clients reached';

  test.each<[when: string, respond: (socket: Socket, attempt: AbortController) => unknown, ms: number, text: string]>([
    ['the server closes the connection', (socket) => socket.end(), 60_000, 'if the port speaks TLS, use rediss://'],
    ['the server resets the connection', (socket) => socket.resetAndDestroy(), 60_000, 'ECONNRESET'],
    ['the server sends an error and closes', (socket) => socket.end(`-${full}\r\n`), 60_000, full],
    ['the server answers only the first command', (socket) => socket.write('+OK\r\n'), 50, 'no reply within 0.05 s'],
    ['the attempt is aborted', (_socket, attempt) => attempt.abort(), 60_000, 'the connection attempt was aborted'],
  ])('if %s', async (_when, respond, timeoutMs, text) => {
    const attempt = new AbortController();
    const socket = await open(await serve((peer) => respond(peer, attempt)));
    await expect(handshake(socket, [['AUTH', 'secret'], ['PING']], timeoutMs, attempt.signal)).rejects.toThrow(text);
    expect(socket.destroyed).toBe(true);
  });
});

describe('a probe', () => {
  const probe = (port: number, password: string | null, timeoutMs: number): Promise<boolean> =>
    probeServer(String(port), { username: null, password, dial: () => open(port) }, timeoutMs);

  test('succeeds only if Redis accepts its password and its PING', async () => {
    const { port } = await startServer();
    const admin = await open(port);
    const users = [
      ['ACL', 'SETUSER', 'default', 'resetpass', '>secret'],
      ['ACL', 'SETUSER', 'default', '-ping'],
    ];
    await handshake(admin, users.slice(0, 1), 60_000, new AbortController().signal);
    expect(await probe(port, 'secret', 60_000)).toBe(true);
    expect(await probe(port, 'outdated', 60_000)).toBe(false);
    await handshake(admin, users.slice(1), 60_000, new AbortController().signal);
    expect(await probe(port, 'secret', 60_000)).toBe(false);
  });

  test('fails after its timeout if the server neither replies nor closes its side of the connection', async () => {
    expect(await probe(await serve(() => undefined), null, 100)).toBe(false);
  });
});
