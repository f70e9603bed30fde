/**
 * Sends commands on a new socket before it is handed to ioredis. This is needed for AUTH with rotating credentials,
 * because ioredis reads its credentials before it requests a socket, and for checking that a cluster node owns the hash
 * slot.
 */
import { type Socket } from 'node:net';
import { BrokerConnectionError } from '../../errors.ts';
import { setTimeout } from '../../util/async/timers.ts';

/** An error reply with the same `name` as those of ioredis, so that `isReplyError` recognizes it. */
class ReplyError extends Error {
  override readonly name = 'ReplyError';
}

/**
 * Sends commands that have single-line replies. Resolves to each command's error, or null if it succeeded. If the
 * replies do not arrive, destroys the socket and rejects.
 */
export function handshake(
  socket: Socket,
  commands: readonly (readonly string[])[],
  timeoutMs: number,
  signal: AbortSignal,
): Promise<(Error | null)[]> {
  if (commands.length === 0) return Promise.resolve([]);
  return new Promise((resolve, reject) => {
    let text = '';
    let isSettled = false;
    const replies = (): (Error | null)[] =>
      text
        .split('\r\n')
        .slice(0, -1)
        .map((line) => (line.startsWith('-') ? new ReplyError(line.slice(1)) : null));
    const settle = (): void => {
      isSettled = true;
      clearTimeout(timer);
      signal.removeEventListener('abort', abort);
      socket.off('data', read).off('error', fail).off('close', closed);
    };
    const fail = (error: Error): void => {
      if (isSettled) return;
      settle();
      socket.destroy();
      // Prefer the server's error reply, if any. A server that has reached `maxclients` sends one before it closes the
      // socket.
      reject(replies()[0] ?? error);
    };
    const read = (chunk: Buffer): void => {
      text += chunk.toString();
      if (replies().length < commands.length) return;
      settle();
      resolve(replies());
    };
    const closed = (): void =>
      fail(new BrokerConnectionError('the server closed the connection (if the port speaks TLS, use rediss://)'));
    const abort = (): void => fail(new BrokerConnectionError('the connection attempt was aborted'));
    const expire = (): void => fail(new BrokerConnectionError(`no answer within ${timeoutMs / 1000} s`));
    // Defer the timeout until pending I/O is processed. If this process was blocked, the reply may have arrived without
    // being read yet.
    const timer = setTimeout(() => setImmediate(expire), timeoutMs);
    signal.addEventListener('abort', abort, { once: true });
    socket.on('data', read).on('error', fail).on('close', closed);
    if (signal.aborted) abort();
    else socket.write(commands.map(encode).join(''));
  });
}

function encode(words: readonly string[]): string {
  return `*${words.length}\r\n${words.map((word) => `$${Buffer.byteLength(word)}\r\n${word}\r\n`).join('')}`;
}
