/**
 * Logs the messages of a worker that exits because it cannot connect to the broker. Celery:
 * worker/consumer/consumer.py, 5.6.3.
 */
import type { Config } from '../config/config.ts';
import { BrokerConnectionError } from '../errors.ts';
import { sentences, type Logger } from '../log.ts';
import type { RedisOptions } from '../redis/base/options.ts';

/**
 * Logs that the initial connection failed and retries are disabled. The CLI prints the error itself, which explains
 * what to fix.
 */
export function logCannotConnect(error: unknown, connection: RedisOptions, config: Config, logger: Logger): void {
  if (!(error instanceof BrokerConnectionError) || connection.retryOnConnect !== false) return;
  const isOwnSetting = config.brokerConnectionRetryOnStartup !== null;
  const setting = isOwnSetting ? 'broker_connection_retry_on_startup' : 'broker_connection_retry';
  logger.critical(sentences.retryDisabled('establish', setting));
}

/** Logs that the worker has stopped trying to reconnect. */
export function logReconnectFailed(error: Error, connection: RedisOptions, logger: Logger): void {
  logger.critical(
    connection.retryOnLoss === false
      ? sentences.retryDisabled('re-establish', 'broker_connection_retry')
      : sentences.unrecoverable(error.message),
  );
}
