/**
 * Makes the calls of a `JobManager` give up during an outage, as the reads of a client do. The Redis client keeps its
 * commands until it has reconnected, so a call begins only once there is a connection. One that gives up before has
 * therefore changed nothing, and leaves nothing queued.
 */
import { OutageTimeoutError, withOutageTimeout } from '../backend/redis/retrying-reads.ts';
import { isBackendOutage, outageError } from '../backend/retry.ts';
import { retryPolicy } from '../backend/retry-policy.ts';
import { appParts, type CoreApp } from '../client/app.ts';
import { BackendError, BrokerConnectionError, RedisReplyError } from '../errors.ts';
import { jobsRedis } from '../features/jobs/store/access/jobs-redis.ts';
import { isWorkerCode } from '../tasks/context/context.ts';
import { errorMessage } from '../util/values/error-message.ts';

/** The managers behind the HTTP API, which answers for an outage itself, and lets its calls finish afterwards. */
export const servingManagers = new WeakSet<object>();

/**
 * @param what - the start of the error's message, such as `cannot pause job 7`
 * @throws BackendError if Redis stays unreachable, or the BrokerConnectionError of a send
 */
export async function unlessUnreachable<Result>(
  manager: { readonly app: CoreApp },
  kind: 'read' | 'change',
  what: string,
  call: () => Promise<Result>,
): Promise<Result> {
  if (servingManagers.has(manager) || isWorkerCode()) return call();
  const redis = jobsRedis(await manager.app.backend());
  const { maxOutageMs } = retryPolicy(manager.app.config);
  let effect = 'Nothing was changed';
  try {
    if (!redis.isReady) await withOutageTimeout(redis, maxOutageMs, redis.connect());
    effect = 'The change may have been made, or may be completed when Redis is back';
    // The broker may be another server, and in a program that hosts a worker its connection never gives up.
    const broker = kind === 'change' ? manager.app[appParts].broker() : undefined;
    const calling = broker?.retriesForever === true ? withOutageTimeout(broker.redis, maxOutageMs, call()) : call();
    return await withOutageTimeout(redis, maxOutageMs, calling);
  } catch (cause) {
    if (!isBackendOutage(cause) || cause instanceof RedisReplyError) throw cause;
    const message = `${what}: ${errorMessage(cause)}${kind === 'change' ? `. ${effect}` : ''}`;
    const isOfSend = cause instanceof BrokerConnectionError && !(cause instanceof OutageTimeoutError);
    throw isOfSend ? new BrokerConnectionError(message, { cause }) : outageError(message, cause);
  }
}

/** Repeats a read that gives up in the middle of a change, which would otherwise stay half made when Redis is back. */
export async function outlastingOutage<Result>(read: () => Promise<Result>): Promise<Result> {
  for (;;) {
    try {
      return await read();
    } catch (error) {
      if (!(error instanceof BackendError && error.cause instanceof OutageTimeoutError)) throw error;
    }
  }
}
