/**
 * The tokens of Celery's `rateLimit`, which each worker has for itself. A task that also has a shared limit gets its
 * token and its permit in the same script call, so that it holds no permit while it waits for a token.
 */
export interface TokenSource {
  /**
   * Takes the tokens that are available now, for one script call. Returns their number by task name. Tasks without a
   * `rateLimit` are left out.
   */
  borrow(tasks: Iterable<string>): Map<string, number>;
  /** Returns borrowed tokens that no task has used. */
  refund(task: string, count: number): void;
  /** Returns the milliseconds until the task has a token to borrow. */
  msUntilToken(task: string): number;
}

/** Refunds the borrowed tokens, except one for each name in `started`. */
export function refundUnused(
  source: TokenSource,
  borrowed: ReadonlyMap<string, number>,
  started: readonly string[],
): void {
  for (const [task, count] of borrowed) {
    const unused = count - started.filter((name) => name === task).length;
    if (unused > 0) source.refund(task, unused);
  }
}
