/**
 * Collects the results of a chord header that contains nested groups, keeping the nesting. All tasks have finished, but
 * a result may arrive slightly late, because a worker counts a header task and stores its result in separate writes.
 * Counterpart: GroupResult.join_native of celery/result.py, as on_chord_part_return calls it, 5.6.3.
 */
import { DecodeError, TimeoutError } from '../../errors.ts';
import { exceptionRepr, TaskError, toWireException } from '../../protocol/exceptions.ts';
import type { TaskMeta } from '../../protocol/result-meta.ts';
import { loadsVerbatim } from '../../protocol/serializers/verbatim.ts';
import { SUCCESS } from '../../protocol/states.ts';
import { GroupResult } from '../../results/group-result.ts';
import { AsyncResult } from '../../results/async-result.ts';
import { resultFromTuple } from '../../results/read-tuple.ts';
import { ResultSet } from '../../results/result-set.ts';
import type { GetOptions, ResultBase, ResultPorts } from '../../results/result-base.ts';
import { ChordError } from './chord-error.ts';
import type { FollowUpApp, FollowUpPorts } from './ports.ts';

/** Restores the result set of a chord header from its saved form. @throws ChordError */
export function readHeader(saved: unknown, { app }: FollowUpPorts): ResultSet {
  try {
    const header: ResultBase = resultFromTuple(saved, app.canvas.results);
    if (header instanceof ResultSet) return header;
    throw new DecodeError('the saved header of a chord is not a group');
  } catch (error) {
    throw joinError(error);
  }
}

/** Waits for all header results. @throws ChordError with the first failure in header order. */
export async function joinHeader(header: ResultSet, { app }: FollowUpPorts): Promise<unknown> {
  try {
    return await headerValues(header, app);
  } catch (error) {
    throw joinError(error);
  }
}

/** Like `header.get()`, but returns JSON results in the verbatim form, because they are only passed on to the body. */
export function headerValues(header: ResultSet, { canvas, config }: FollowUpApp): Promise<unknown> {
  const ports = canvas.results;
  const verbatim = (result: ResultBase): ResultBase =>
    result instanceof ResultSet
      ? new GroupResult(result.id, result.results.map(verbatim), ports, result.parent)
      : new VerbatimResult(result, ports);
  const parent = header instanceof GroupResult ? header.parent : null;
  return new GroupResult('', header.results.map(verbatim), ports, parent).get({
    timeout: config.resultChordJoinTimeout,
  });
}

class VerbatimResult extends AsyncResult {
  readonly #ports: ResultPorts;

  constructor({ id, parent }: ResultBase, ports: ResultPorts) {
    super(id, ports, parent);
    this.#ports = ports;
  }

  override async get(options?: GetOptions): Promise<unknown> {
    const stored = await this.#read();
    if (stored.status === SUCCESS) return stored.result;
    // The ordinary wait reports failures and the timeout. It also rejects a late result whose type is unknown here.
    const [waited] = await Promise.allSettled([super.get(options)]);
    if (waited.status === 'rejected' && !(waited.reason instanceof DecodeError)) throw waited.reason;
    const late = await this.#read();
    if (late.status === SUCCESS) return late.result;
    if (waited.status === 'rejected') throw waited.reason;
    return waited.value;
  }

  async #read(): Promise<TaskMeta> {
    const [meta] = await (await this.#ports.backend()).fetchMany([this.id], loadsVerbatim);
    if (meta instanceof Error) throw meta;
    return meta as TaskMeta;
  }
}

function joinError(error: unknown): ChordError {
  if (error instanceof TimeoutError) return new ChordError("Join error: TimeoutError('The operation timed out.')");
  const cause = toWireException(error);
  return new ChordError(`Join error: ${exceptionRepr(cause)}`, error instanceof TaskError ? cause : null);
}
