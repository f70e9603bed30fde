/**
 * Commands on a new socket before ioredis gets it: the login with credentials that change, which ioredis reads before it asks
 * for a socket, and the questions that tell whether this is the right node of a cluster.
 */
import { type Socket } from 'node:net';
import { BrokerConnectionError } from '../../errors.ts';
import { setTimeout } from '../../util/async/timers.ts';

/** An error reply, as `isReplyError` knows those of ioredis. */
class ReplyError extends Error {
  override readonly name = 'ReplyError';
}

/**
 * Sends commands whose replies have one line each. Returns the error of each command, or null where it succeeded.
 * Rejects, and destroys the socket, if the replies do not come.
 */
export function greet(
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
      // A server without room says so, and closes.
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
    const abort = (): void => fail(new BrokerConnectionError('connecting was given up'));
    const expire = (): void => fail(new BrokerConnectionError(`no answer within ${timeoutMs / 1000} s`));
    // If this process itself stood still, the answer may be here and not be read yet.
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
