/** Makes a user's logger deliver the lines that it has buffered, before the process ends. */
import { pause } from '../util/async/sleep.ts';
import { within } from '../util/async/with-timeout.ts';
import { isPino } from './pino.ts';
import type { UsersLogger } from './custom-logger.ts';
import { isWinston } from './winston.ts';

/** The longest wait for the transports. */
const FLUSH_MS = 2000;
const POLL_MS = 20;

/** A logger of winston's is a stream that feeds its transports. */
interface WinstonStream extends NodeJS.WritableStream {
  readonly writableLength: number;
  readonly readableLength: number;
  readonly transports: readonly { flush?(): unknown }[];
}

/** Never rejects, and settles within FLUSH_MS. A logger of winston's is closed afterwards. */
export function flushUsersLogger(logger: UsersLogger): Promise<void> {
  return within(FLUSH_MS, flush(logger));
}

async function flush(logger: UsersLogger): Promise<void> {
  if (isWinston(logger)) await endWinston(logger as unknown as WinstonStream);
  else if (isPino(logger)) await new Promise((resolve) => (logger.flush ? logger.flush(resolve) : resolve(null)));
  else await (logger as { flush?(): unknown }).flush?.();
}

async function endWinston(winston: WinstonStream): Promise<void> {
  const deadline = performance.now() + FLUSH_MS;
  const ioBefore = pendingIo();
  const { transports } = winston;
  // A line that the program logs after the end must not crash the process.
  winston.on('error', () => undefined);
  // `end` would close the transports while lines still wait for a slow one.
  while (winston.writableLength + winston.readableLength > 0 && performance.now() < deadline) await pause(POLL_MS);
  await new Promise<void>((resolve) => winston.end(resolve));
  await Promise.allSettled(transports.map(async (transport) => transport.flush?.()));
  // winston calls `close` of each transport and does not wait for it. Many send their last batch there.
  do await pause(POLL_MS);
  while (pendingIo() > ioBefore && performance.now() < deadline);
}

/** The number of sockets and file operations that keep the process alive. */
function pendingIo(): number {
  return process.getActiveResourcesInfo().filter((kind) => kind !== 'Timeout' && kind !== 'Immediate').length;
}
