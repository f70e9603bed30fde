/** Flushes the buffered lines of a user-supplied logger before the process exits. */
import { pause } from '../util/async/sleep.ts';
import { withTimeout } from '../util/async/with-timeout.ts';
import { isPino } from './pino.ts';
import type { CustomLogger } from './custom-logger.ts';
import { isWinston } from './winston.ts';

/** Maximum time to wait for the logger's transports. */
const FLUSH_MS = 2000;
const POLL_MS = 20;

/** The stream interface of a winston logger, which pipes lines to its transports. */
interface WinstonStream extends NodeJS.WritableStream {
  readonly writableLength: number;
  readonly readableLength: number;
  readonly transports: readonly { flush?(): unknown }[];
}

/** Flushes the logger. Resolves within FLUSH_MS and never rejects. A winston logger is also closed. */
export function flushCustomLogger(logger: CustomLogger): Promise<void> {
  return withTimeout(FLUSH_MS, flush(logger));
}

async function flush(logger: CustomLogger): Promise<void> {
  if (isWinston(logger)) await endWinston(logger as unknown as WinstonStream);
  else if (isPino(logger)) await new Promise((resolve) => (logger.flush ? logger.flush(resolve) : resolve(null)));
  else await (logger as { flush?(): unknown }).flush?.();
}

async function endWinston(winston: WinstonStream): Promise<void> {
  const deadline = performance.now() + FLUSH_MS;
  const ioBefore = pendingIo();
  const { transports } = winston;
  // Logging after `end()` emits an error, which must not crash the process.
  winston.on('error', () => undefined);
  // Wait until the logger has passed all buffered lines to its transports. `end()` closes the transports, so lines that
  // were still buffered for a slow one would be lost.
  while (winston.writableLength + winston.readableLength > 0 && performance.now() < deadline) await pause(POLL_MS);
  await new Promise<void>((resolve) => winston.end(resolve));
  await Promise.allSettled(transports.map(async (transport) => transport.flush?.()));
  // Many transports send their last chunk in `close()`, which winston calls without awaiting it. There is no promise to
  // wait for, so wait until the process has no more open sockets and file operations than before the flush.
  do await pause(POLL_MS);
  while (pendingIo() > ioBefore && performance.now() < deadline);
}

/** The number of sockets and file operations that keep the process alive. */
function pendingIo(): number {
  return process.getActiveResourcesInfo().filter((kind) => kind !== 'Timeout' && kind !== 'Immediate').length;
}
