/**
 * At startup, a worker requests the logical clock and the revoked task ids from the other workers. Counterpart:
 * celery/worker/consumer/mingle.py, and LimitedSet.update of celery/utils/collections.py, 5.6.3.
 *
 * Each id comes with its revocation time on the sender's monotonic clock, which Python workers compare with their own
 * clock. Differs from Celery: a time that is expired or in the future on this host's clock is replaced by the current
 * time. Monotonic times are not comparable between hosts, and keeping an id too long is less harmful than dropping it
 * too early.
 */
import { PythonError, pyStr } from '../../protocol/exceptions.ts';
import { pyRepr } from '../../protocol/values/python-repr.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import type { LimitedSet } from '../../util/values/limited-set.ts';
import { broadcastRequest, type BroadcastRequestOptions } from './broadcast-request.ts';

export interface MingleOptions extends BroadcastRequestOptions {
  readonly nodename: string;
  readonly revoked: LimitedSet;
  readonly learn: (revoked: ReadonlyMap<string, number>) => void;
}

/**
 * Sends `hello` to all workers and merges their replies. Never rejects, because the worker can run without this
 * information.
 */
export async function mingle(options: MingleOptions): Promise<void> {
  const { nodename, revoked, logger } = options;
  logger.info('mingle: searching for neighbors');
  try {
    const { replies } = await broadcastRequest(options, 'hello', {
      from_node: nodename,
      revoked: writeRevoked(revoked),
    });
    if (replies.size === 0) {
      logger.info('mingle: all alone');
      return;
    }
    logger.info(`mingle: sync with ${replies.size} nodes`);
    for (const [node, reply] of replies) mergeReply(options, node, reply);
    logger.info('mingle: sync complete');
  } catch (error) {
    logger.error('mingle: failed; this worker starts without the revoked ids and clock of the other workers', {
      error,
    });
  }
}

function mergeReply({ clock, learn, logger }: MingleOptions, node: string, reply: unknown): void {
  logger.debug(`mingle: processing reply from ${node}`);
  try {
    const { clock: time, revoked } = reply as { readonly clock?: unknown; readonly revoked?: unknown };
    clock.adjust(time);
    learn(readRevoked(revoked));
  } catch (error) {
    logger.error(`mingle: sync with ${node} failed: ${errorMessage(error)}`);
  }
}

/**
 * Parses revoked ids given as `{id: [time, id]}`, `{id: time}`, a list or null.
 *
 * @throws ValueError for an invalid time, as Python does.
 */
export function readRevoked(revoked: unknown): Map<string, number> {
  const times = new Map<string, number>();
  if (revoked === null || revoked === undefined) return times;
  // Celery 5.7 and celeriac reply with a plain list of ids, without the times at which they were revoked. Use NaN for
  // the unknown time; `Revokes.learn` replaces it with the current time.
  if (Array.isArray(revoked)) {
    for (const id of revoked) if (typeof id === 'string') times.set(id, NaN);
    return times;
  }
  if (typeof revoked !== 'object')
    throw new PythonError('TypeError', [`revoked ids are not a dict: ${pyRepr(revoked)}`]);
  for (const [id, value] of Object.entries(revoked)) {
    const time: unknown = Array.isArray(value) ? value[0] : value;
    if (typeof time !== 'number')
      throw new PythonError('ValueError', [
        `Expecting float timestamp, got type ${pyType(time)} with value: ${pyStr([time])}`,
      ]);
    times.set(id, time);
  }
  return times;
}

/** Serializes the unexpired revoked ids in the format that Python workers use. */
function writeRevoked(revoked: LimitedSet): Record<string, [time: number, id: string]> {
  const times: Record<string, [number, string]> = {};
  for (const [id, time] of revoked.entries()) times[id] = [asFloat(time), id];
  return times;
}

/**
 * Adds a microsecond to an integer timestamp. Python would otherwise parse it as an int instead of a float and reject
 * all the ids.
 */
function asFloat(time: number): number {
  return Number.isInteger(time) ? time + 1e-6 : time;
}

function pyType(value: unknown): string {
  const names: Readonly<Record<string, string>> = { string: 'str', boolean: 'bool', bigint: 'int' };
  const name = value === null ? 'NoneType' : Array.isArray(value) ? 'list' : (names[typeof value] ?? 'dict');
  return `<class '${name}'>`;
}
