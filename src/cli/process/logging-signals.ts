/**
 * The signals around the set-up of a worker's log. Counterpart: celery/app/log.py setup_logging_subsystem, 5.6.3.
 *
 * Differs from Celery: there, a receiver of setup_logging sets up Python's logging, and Celery leaves it alone. Here it
 * returns the Logger to use; one that returns nothing leaves the choice to celeriac.
 */
import type { LogFields, RootLogger } from '../../log.ts';
import { flushUsersLogger } from '../../log/flush.ts';
import { adoptLogger, isUsersLogger, type UsersLogger } from '../../log/custom-logger.ts';
import { signals, type LoggingPayload } from '../../signals/signals.ts';

export type LoggingOptions = Omit<LoggingPayload, 'sender'>;

/** @param create - makes celeriac's own, unless a receiver brought one. */
export async function setUpLogging(options: LoggingOptions, create: () => RootLogger): Promise<RootLogger> {
  const { setupLogging, afterSetupLogger } = signals;
  const payload = { sender: null, ...options };
  // Nothing is there yet that could log the failure of a receiver.
  const errors: [message: string, fields: LogFields][] = [];
  const responses = setupLogging.isListened
    ? await setupLogging.send(payload, { error: (message, fields = {}) => errors.push([message, fields]) })
    : [];
  const brought = responses.find(isUsersLogger);
  const logger = brought === undefined ? create() : asRoot(brought);
  if (responses.some((response) => typeof response === 'object' && response !== null && !isUsersLogger(response)))
    logger.error('A receiver of the signal setupLogging returned an object that is no logger celeriac can use');
  for (const line of errors) logger.error(...line);
  // As in Celery: who brings a logger knows when it is set up.
  if (brought === undefined && afterSetupLogger.isListened) await afterSetupLogger.send({ ...payload, logger }, logger);
  return logger;
}

/** The command ends the process after `close`, so the user's transports are flushed there. */
function asRoot(brought: UsersLogger): RootLogger {
  const logger = adoptLogger(brought);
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
    close: () => (closed ??= flushUsersLogger(brought)),
  };
}
