/**
 * Sends commands on a new socket before it is handed to ioredis. This is needed for AUTH with rotating credentials,
 * because ioredis reads its credentials before it requests a socket, and for checking that a cluster node owns the hash
 * slot.
 */
import { type Socket } from 'node:net';
import { BrokerConnectionError } from '../../errors.ts';
import { isReplyError } from '../base/errors.ts';
import { setTimeout } from '../../util/async/timers.ts';

/** An error reply with the same `name` as those of ioredis, so that `isReplyError` recognizes it. */
class ReplyError extends Error {
  override readonly name = 'ReplyError';
}

/** An error reply, or the text of any other reply. */
export type HandshakeReply = Error | string;

/**
 * Sends commands whose replies are single lines or bulk strings, and resolves to these replies. If they do not arrive,
 * destroys the socket and rejects.
 */
export function handshake(
  socket: Socket,
  commands: readonly (readonly string[])[],
  timeoutMs: number,
  signal: AbortSignal,
): Promise<HandshakeReply[]> {
  if (commands.length === 0) return Promise.resolve([]);
  return new Promise((resolve, reject) => {
    let text = '';
    let isSettled = false;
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
      // If the server sent an error reply before the socket failed, reject with that, because it says more than the
      // socket error. For example, a server at `maxclients` sends an error and then closes the connection.
      const [first] = decode(text);
      reject(isReplyError(first) ? first : error);
    };
    const read = (chunk: Buffer): void => {
      // Decode as Latin-1, which gives one character per byte. Redis states the length of a bulk string in bytes, so
      // `decode` can then use it as a string offset.
      text += chunk.toString('latin1');
      const replies = decode(text);
      if (replies.length < commands.length) return;
      settle();
      resolve(replies);
    };
    const closed = (): void =>
      fail(new BrokerConnectionError('the server closed the connection (if the port speaks TLS, use rediss://)'));
    const abort = (): void => fail(new BrokerConnectionError('the connection attempt was aborted'));
    const expire = (): void => fail(new BrokerConnectionError(`no reply within ${timeoutMs / 1000} s`));
    // `setImmediate` lets Node read pending socket data before the timeout takes effect. If the event loop was blocked,
    // the timer fires first even though the reply arrived in time.
    const timer = setTimeout(() => setImmediate(expire), timeoutMs);
    signal.addEventListener('abort', abort, { once: true });
    socket.on('data', read).on('error', fail).on('close', closed);
    if (signal.aborted) abort();
    else if (socket.destroyed) closed();
    else socket.write(commands.map(encode).join(''));
  });
}

/** Returns the complete replies at the start of `bytes`. */
function decode(bytes: string): HandshakeReply[] {
  const replies: HandshakeReply[] = [];
  for (let at = 0; ;) {
    const lineEnd = bytes.indexOf('\r\n', at);
    if (lineEnd === -1) return replies;
    const [, length] = /^\$(\d+)$/u.exec(bytes.slice(at, lineEnd)) ?? [];
    const start = length === undefined ? at + 1 : lineEnd + 2;
    const end = length === undefined ? lineEnd : start + Number(length);
    if (end + 2 > bytes.length) return replies;
    const text = Buffer.from(bytes.slice(start, end), 'latin1').toString();
    replies.push(bytes[at] === '-' ? new ReplyError(text) : text);
    at = end + 2;
  }
}

function encode(words: readonly string[]): string {
  return `*${words.length}\r\n${words.map((word) => `$${Buffer.byteLength(word)}\r\n${word}\r\n`).join('')}`;
}
