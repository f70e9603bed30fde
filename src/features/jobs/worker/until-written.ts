/** Retries the writes that end a job's run. Its message is acknowledged after them, so no worker would repeat them. */
import { isOutage } from '../../../redis/base/classify-error.ts';
import { sleep } from '../../../util/async/sleep.ts';

const RETRY_MS = 250;

/** Repeats an idempotent write while Redis is full or unavailable. Rejects on any other error, or if the worker stops. */
export async function untilWritten<T>(write: () => Promise<T>, signal: AbortSignal): Promise<T> {
  for (;;) {
    try {
      return await write();
    } catch (error) {
      if (!isOutage(error) || signal.aborted) throw error;
      await sleep(RETRY_MS, signal);
    }
  }
}
