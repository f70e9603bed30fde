/**
 * Polls until `condition` is truthy, and throws an error that names `what` on timeout. The timeout is generous because
 * it only has to catch hangs, and a busy machine can be many times slower than an idle one.
 */
export async function until(what: string, condition: () => unknown, timeoutMs = 60_000): Promise<void> {
  const deadline = Date.now() + timeoutMs;
  for (;;) {
    if (await condition()) return;
    if (Date.now() > deadline) throw new Error(`not within ${timeoutMs} ms: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
}
