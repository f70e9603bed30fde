/** Handles a stdout or stderr pipe that the reader closes early, as `head` does. */
import { EX_FAILURE, EX_OK } from '../base/exit-codes.ts';

/**
 * Marks a stream that already has the error handler. The mark is stored on the stream, because the CLI may run several
 * times in one process, even from different copies of this module.
 */
const HAS_HANDLER = Symbol.for('celeriac.heard');

/** Makes a one-off command exit silently when its output pipe closes. A service, such as a worker, keeps running. */
export function handleClosedPipes(isService: boolean): void {
  for (const stream of [process.stdout, process.stderr] as (NodeJS.WriteStream & { [HAS_HANDLER]?: true })[]) {
    if (stream[HAS_HANDLER] === true) continue;
    stream[HAS_HANDLER] = true;
    stream.on('error', (error: NodeJS.ErrnoException) => {
      if (!isService) process.exit(error.code === 'EPIPE' ? EX_OK : EX_FAILURE);
    });
  }
}
