/** Restores result objects from their JSON tuple form. Counterpart: result_from_tuple of celery/result.py, 5.6.3. */
import { DecodeError } from '../errors.ts';
import type { ResultTuple } from '../protocol/result-meta.ts';
import { AsyncResult } from './async-result.ts';
import { GroupResult } from './group-result.ts';
import type { ResultBase, ResultPorts } from './result-base.ts';
import { isResultTuple } from './result-tuple.ts';

/** @throws DecodeError if the value is not a result tuple. */
export function resultFromTuple(tuple: unknown, ports: ResultPorts): ResultBase {
  if (!isResultTuple(tuple)) throw new DecodeError('stored result is invalid: expected [[id, parent], children]');
  return read(tuple, ports);
}

function read([[id, parent], children]: ResultTuple, ports: ResultPorts): ResultBase {
  const before = parent === null ? null : read(parent, ports);
  if (children === null) return new AsyncResult(id, ports, before);
  return new GroupResult(
    id,
    children.map((child) => read(child, ports)),
    ports,
    before,
  );
}
