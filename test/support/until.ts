/**
 * Polls until `condition` is truthy, and throws an error that names `what` on timeout. The timeout is generous because
 * it only has to catch hangs, and a busy machine can be many times slower than an idle one.
 *
 * The pause grows with the wait, from 10 to 50 ms, because polling takes the cores from the processes under test.
 */
export async function until(what: string, condition: () => unknown, timeoutMs = 60_000): Promise<void> {
  const startedAt = Date.now();
  for (;;) {
    if (await condition()) return;
    const waitedMs = Date.now() - startedAt;
    if (waitedMs > timeoutMs) throw new Error(`not within ${timeoutMs} ms: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, Math.min(Math.max(waitedMs / 20, 10), 50)));
  }
}
