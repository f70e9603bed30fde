import type { ResultBase } from './result-base.ts';

/**
 * Yields a result and then each of its ancestors. It uses a loop instead of recursion, because a chain can have any
 * length.
 */
export function* lineageOf(result: ResultBase): Generator<ResultBase, void> {
  for (let node: ResultBase | null = result; node !== null; node = node.parent) yield node;
}
