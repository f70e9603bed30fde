/** Lets tests that mostly wait run side by side. */

const running = new Set<Promise<unknown>>();

/**
 * Wraps the body of a `test.concurrent`, so that it ends only with the others. Once one has ended, Jest refuses `import()`
 * in all of them. Jest starts five at a time, so a block may have no more.
 */
export function together<Args extends unknown[]>(body: (...args: Args) => Promise<void>) {
  return async (...args: Args): Promise<void> => {
    const own = body(...args);
    running.add(own);
    await Promise.allSettled([own]);
    await Promise.allSettled(running);
    running.delete(own);
    return own;
  };
}
