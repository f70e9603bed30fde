/**
 * At its start a worker asks the others for their logical clock and their revoked ids. Counterpart:
 * celery/worker/consumer/mingle.py, and LimitedSet.update of celery/utils/collections.py, 5.6.3.
 *
 * Each id comes with the time of its revoke by the sender's monotonic clock, which Python members compare with their own.
 * Differs from Celery: a time that is expired or in the future by this host's clock counts as now. Such times mean nothing
 * between hosts, and keeping an id for too long does less harm than forgetting it.
 */
import { PythonError } from '../../protocol/exceptions.ts';
import { pyRepr } from '../../protocol/values/python-repr.ts';
import type { LimitedSet } from '../../util/values/limited-set.ts';
import { ask, type AskOptions } from './broadcast-request.ts';

export interface MingleOptions extends AskOptions {
  readonly revoked: LimitedSet;
  readonly learn: (revoked: ReadonlyMap<string, number>) => void;
}

/** Sends `hello` to all workers, and learns from each reply. Never rejects: a worker can run without it. */
export async function mingle(options: MingleOptions): Promise<void> {
  const { nodename, revoked, logger } = options;
  logger.info('mingle: searching for neighbors');
  try {
    const { replies } = await ask(options, 'hello', { from_node: nodename, revoked: writeRevoked(revoked) });
    if (replies.size === 0) {
      logger.info('mingle: all alone');
      return;
    }
    logger.info(`mingle: sync with ${replies.size} nodes`);
    for (const [node, reply] of replies) learnFrom(options, node, reply);
    logger.info('mingle: sync complete');
  } catch (error) {
    logger.error('mingle: failed; this worker starts without what the others know', { error });
  }
}

function learnFrom({ clock, learn, logger }: MingleOptions, node: string, reply: unknown): void {
  logger.debug(`mingle: processing reply from ${node}`);
  try {
    const { clock: time, revoked } = reply as { readonly clock?: unknown; readonly revoked?: unknown };
    clock.adjust(time);
    learn(readRevoked(revoked));
  } catch (error) {
    logger.error(`mingle: sync with ${node} failed: ${error instanceof Error ? error.message : String(error)}`);
  }
}

/** Reads `{id: [time, id]}`, `{id: time}` or null. @throws ValueError, as Python does, for an invalid time. */
export function readRevoked(revoked: unknown): Map<string, number> {
  const times = new Map<string, number>();
  if (revoked === null || revoked === undefined) return times;
  // A bare list has no times: those ids are revoked now.
  if (Array.isArray(revoked)) {
    for (const id of revoked) if (typeof id === 'string') times.set(id, NaN);
    return times;
  }
  if (typeof revoked !== 'object') throw new PythonError('TypeError', [`revoked ids are no dict: ${pyRepr(revoked)}`]);
  for (const [id, value] of Object.entries(revoked)) {
    const time: unknown = Array.isArray(value) ? value[0] : value;
    if (typeof time !== 'number')
      throw new PythonError('ValueError', [
        `Expecting float timestamp, got type ${pyType(time)} with value: ${pyRepr(time)}`,
      ]);
    times.set(id, time);
  }
  return times;
}

/** The revoked ids in the form that Python members send and read, without the expired ones. */
export function writeRevoked(revoked: LimitedSet): Record<string, [time: number, id: string]> {
  const times: Record<string, [number, string]> = {};
  for (const [id, time] of revoked.entries()) times[id] = [asFloat(time), id];
  return times;
}

/** Python would read a whole number as an integer and then refuse all ids, so a microsecond is added. */
function asFloat(time: number): number {
  return Number.isInteger(time) ? time + 1e-6 : time;
}

function pyType(value: unknown): string {
  const names: Readonly<Record<string, string>> = { string: 'str', boolean: 'bool', bigint: 'int' };
  const name = value === null ? 'NoneType' : (names[typeof value] ?? 'dict');
  return `<class '${name}'>`;
}
