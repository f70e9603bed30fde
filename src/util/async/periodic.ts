import { sleep } from './sleep.ts';

/**
 * Runs `task` every `seconds` until the signal aborts. The interval has 10% jitter, so that workers do not all act at
 * the same time, and starts only after the previous run has finished. Errors are passed to `onError` and are not
 * rethrown. Resolves after the last run.
 */
export async function periodic(
  seconds: number,
  signal: AbortSignal,
  task: () => Promise<unknown>,
  onError: (error: unknown) => void,
): Promise<void> {
  for (;;) {
    await sleep(seconds * 1000 * (0.9 + Math.random() * 0.2), signal);
    if (signal.aborted) return;
    try {
      await task();
    } catch (error) {
      onError(error);
    }
  }
}

/** Like `periodic`, but the first run is at once. */
export const nowAndPeriodic: typeof periodic = async (seconds, signal, task, onError) => {
  await task().catch(onError);
  await periodic(seconds, signal, task, onError);
};
