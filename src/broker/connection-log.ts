/**
 * Logs the state of a worker's broker connection with Celery's wording: one line when the connection is lost, one for
 * each new reconnect error, and one when it is stable again. Counterpart: celery/worker/consumer/consumer.py, 5.6.3.
 * Celery logs every attempt, whereas celeriac logs repeated errors at debug level.
 */
import { sentences, type Logger } from '../log.ts';
import type { RedisPort } from '../redis/base/port.ts';
import { setTimeout } from '../util/async/timers.ts';

/**
 * A connection counts as stable after this time. Without the delay, a read-only replica would flood the log, because
 * each connection to it succeeds and then fails immediately.
 */
const STABLE_AFTER_MS = 2500;

export function logConnection(
  redis: Pick<RedisPort, 'on' | 'displayUrl'>,
  logger: Logger,
  maxRetries: number | null,
): void {
  const { displayUrl } = redis;
  /** The error message of the current outage, or null if there is no outage. */
  let reason: string | null = null;
  let since = 0;
  let wasConnected = false;
  /** True right after a disconnect. The first reconnect attempt is immediate, so it is not logged separately. */
  let isJustLost = false;
  /** True once the current outage has been logged as a series of losses. */
  let isFlapping = false;
  let stableTimer: NodeJS.Timeout | undefined;

  const recordReason = (error: Error | null): boolean => {
    const next = error?.message ?? 'the server closed the connection';
    const isNew = next !== reason;
    if (reason === null) since = performance.now();
    reason = next;
    return isNew;
  };

  redis.on('lost', (error) => {
    clearTimeout(stableTimer);
    isJustLost = true;
    if (recordReason(error)) logger.warn(`${sentences.connectionLost()} The reason: ${reason}`);
  });
  redis.on('retrying', (delayMs, attempt, error) => {
    if (isJustLost) {
      isJustLost = false;
      if (attempt <= 1 || isFlapping) return;
      isFlapping = true;
      logger.warn(`The connection to ${displayUrl} was lost again soon after a reconnect, so further ones are delayed`);
      return;
    }
    const isNew = recordReason(error);
    const next = sentences.tryingAgain(delayMs / 1000, attempt, maxRetries);
    const line = sentences.cannotConnect(displayUrl, String(reason), next).trimEnd();
    if (isNew) logger.error(line);
    else logger.debug(line);
  });
  redis.on('ready', () => {
    isJustLost = false;
    if (!wasConnected) logger.info(sentences.connected(displayUrl));
    wasConnected = true;
    if (reason === null) return;
    clearTimeout(stableTimer);
    stableTimer = setTimeout(() => {
      const seconds = ((performance.now() - since - STABLE_AFTER_MS) / 1000).toFixed(1);
      logger.info(`${sentences.connected(displayUrl)} again, after ${seconds} s`);
      reason = null;
      isFlapping = false;
    }, STABLE_AFTER_MS);
    stableTimer.unref();
  });
}
