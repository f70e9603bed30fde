/**
 * Converts results to and from their JSON tuple form. Counterpart: as_tuple and result_from_tuple of celery/result.py,
 * 5.6.3.
 */
import { resultTuple, type ResultTuple } from '../protocol/result-meta.ts';
import { lineageOf } from './lineage.ts';
import type { ResultBase } from './result-base.ts';

/**
 * Maximum nesting depth of a written tuple. Each parent adds a level, and Python can only
 * read a limited depth.
 */
const MAX_WRITE_DEPTH = 200;
/** Maximum nesting depth when reading a tuple. It exceeds the depth of any JSON that the decoder accepts. */
const MAX_READ_DEPTH = 300;

/**
 * Returns the tuple form of a result. Each tuple contains the tuple of its parent.
 *
 * @param depth - the maximum number of levels. Earlier ancestors are omitted.
 */
export function tupleOf(result: ResultBase, depth = MAX_WRITE_DEPTH): ResultTuple {
  const lineage: ResultBase[] = [];
  for (const node of lineageOf(result)) if (lineage.push(node) >= depth) break;
  return lineage.reduceRight<ResultTuple | null>(
    (parent, node, above) => resultTuple(node.id, parent, node.memberTuples?.(depth - above - 1) ?? null),
    null,
  ) as ResultTuple;
}

/** Returns true if a received value, including all its parents and children, is a valid result tuple. */
export function isResultTuple(value: unknown, depth = 0): value is ResultTuple {
  if (depth > MAX_READ_DEPTH || !Array.isArray(value) || value.length !== 2) return false;
  const [own, children] = value as [unknown, unknown];
  if (children !== null && !(Array.isArray(children) && children.every((child) => isResultTuple(child, depth + 1)))) {
    return false;
  }
  if (!Array.isArray(own) || own.length !== 2) return false;
  const [id, parent] = own as [unknown, unknown];
  return typeof id === 'string' && (parent === null || isResultTuple(parent, depth + 1));
}
