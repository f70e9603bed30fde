/**
 * Traverses the tree of tasks that a task sent, breadth first. Counterpart: AsyncResult.iterdeps of celery/result.py,
 * 5.6.3.
 */
import { IncompleteStreamError } from '../errors.ts';
import type { ResultBase } from './result-base.ts';

/**
 * Yields `[sender, result]` pairs. The sender is null for the root.
 *
 * @param intermediate - if true, an unfinished task is yielded with the children known so far instead of causing an
 * error.
 * @throws IncompleteStreamError
 */
export async function* dependencies(
  root: ResultBase,
  intermediate = false,
): AsyncGenerator<[ResultBase | null, ResultBase], void> {
  const queue: [ResultBase | null, ResultBase][] = [[null, root]];
  const seen = new Set<string>();
  for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
    yield next;
    const [, result] = next;
    if (seen.has(result.id)) continue;
    seen.add(result.id);
    if (!intermediate && !(await result.ready())) throw new IncompleteStreamError(result.id);
    for (const child of (await result.children()) ?? []) queue.push([result, child]);
  }
}
