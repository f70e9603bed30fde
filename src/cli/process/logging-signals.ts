/**
 * Sends the Celery signals that surround the setup of a worker's logger. Counterpart: setup_logging_subsystem in
 * celery/app/log.py, 5.6.3.
 *
 * Differs from Celery: in Celery, a `setup_logging` receiver configures Python's logging itself, and Celery skips its
 * own setup. Here the receiver returns the logger to use. If it returns nothing, celeriac creates its default logger.
 */
import type { LogFields, RootLogger } from '../../log.ts';
import { flushCustomLogger } from '../../log/flush.ts';
import { adaptLogger, isCustomLogger, type CustomLogger } from '../../log/custom-logger.ts';
import { signals, type LoggingPayload } from '../../signals/signals.ts';

export type LoggingOptions = Omit<LoggingPayload, 'sender'>;

/** @param create - creates the default logger. It is called only if no `setupLogging` receiver returns a logger. */
export async function setUpLogging(options: LoggingOptions, create: () => RootLogger): Promise<RootLogger> {
  const { setupLogging, afterSetupLogger } = signals;
  const payload = { sender: null, ...options };
  // The receivers of `setupLogging` run before the logger exists, because one of them may supply it. Collect the errors
  // that they throw, and log them once the logger has been created.
  const errors: [message: string, fields: LogFields][] = [];
  const responses = setupLogging.isListened
    ? await setupLogging.send(payload, { error: (message, fields = {}) => errors.push([message, fields]) })
    : [];
  const userLogger = responses.find(isCustomLogger);
  const logger = userLogger === undefined ? create() : asRoot(userLogger);
  if (responses.some((response) => typeof response === 'object' && response !== null && !isCustomLogger(response)))
    logger.error('A receiver of the signal setupLogging returned an object that is not a supported logger');
  for (const line of errors) logger.error(...line);
  // As in Celery, `afterSetupLogger` is not sent if the user supplied the logger.
  if (userLogger === undefined && afterSetupLogger.isListened)
    await afterSetupLogger.send({ ...payload, logger }, logger);
  return logger;
}

/**
 * Wraps the user's logger as a RootLogger. `close` flushes the user's transports, because the process exits right after
 * that call.
 */
function asRoot(userLogger: CustomLogger): RootLogger {
  const logger = adaptLogger(userLogger);
  let closed: Promise<void> | undefined;
  return {
    debug: (message, fields) => logger.debug(message, fields),
    info: (message, fields) => logger.info(message, fields),
    warn: (message, fields) => logger.warn(message, fields),
    error: (message, fields) => logger.error(message, fields),
    critical: (message, fields) => logger.critical(message, fields),
    child: (fields) => logger.child(fields),
    isEnabled: (level) => logger.isEnabled(level),
    setLevel: () => undefined,
    close: () => (closed ??= flushCustomLogger(userLogger)),
  };
}
