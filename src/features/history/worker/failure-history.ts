/** Records a failed task in the failure history. The write is not awaited, so it does not delay the ack. */
import type { BrokerKeys } from '../../../broker/base/keys.ts';
import type { Config } from '../../../config/config.ts';
import { MAX_TEXT_LENGTH } from '../changes.ts';
import { originOf } from '../error-origin.ts';
import { failureBounds, storeFailure, type FailureFacts } from '../failures.ts';
import { HistoryKeys } from '../keys.ts';
import { maskedText } from '../masking.ts';
import { isJobMessage } from '../../jobs/store/message.ts';
import type { Logger } from '../../../log.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import type { Request } from '../../../worker/request/request.ts';

/**
 * @param message - the raw message, reset to its first attempt. Null if the message is kept as a dead letter instead.
 * @returns a promise that never rejects.
 */
export type RecordFailure = (
  request: Request,
  exception: string,
  message: string | null,
  traceback: string | null,
) => Promise<void>;

const WARN_EVERY_MS = 60_000;

/** @returns undefined if the settings disable the failure history. */
export function createFailureRecorder(
  config: Config,
  broker: { readonly redis: RedisPort; readonly keys: BrokerKeys },
  logger: Logger,
): RecordFailure | undefined {
  const bounds = failureBounds(config);
  if (bounds === null) return undefined;
  const keys = new HistoryKeys(broker.keys);
  let warnedAt = -Infinity;
  return (request, exception, message, traceback) => {
    const facts = factsOf(request, exception, message === null, config);
    const origin = traceback === null ? undefined : originOf(traceback);
    return storeFailure(broker.redis, keys, bounds, {
      id: request.id,
      facts: { ...facts, ...(origin && { origin }) },
      message: message ?? '',
    }).catch((error: unknown) => {
      if (performance.now() - warnedAt < WARN_EVERY_MS) return;
      warnedAt = performance.now();
      logger.warn(`The message of a failed task was not kept, so the task cannot be run again: ${String(error)}`);
    });
  };
}

function factsOf(request: Request, exception: string, isDeadLetter: boolean, config: Config): FailureFacts {
  const masked = (text: string | null): string => maskedText(text ?? '', MAX_TEXT_LENGTH, config.celeriacSecretNames);
  const { id, type, kwargs, delivery, hostname } = request;
  const { task, argsrepr, kwargsrepr, retries, rootId, parentId } = request.headers;
  const isJob = type.isJob || isJobMessage(request.headers.custom, kwargs);
  return {
    name: task,
    queue: delivery.queue,
    worker: hostname,
    exception: masked(exception),
    ...(config.celeriacHideArguments ? {} : { args: masked(argsrepr), kwargs: masked(kwargsrepr) }),
    ...(retries > 0 && { retries }),
    ...(rootId !== null && rootId !== id && { rootId }),
    ...(parentId !== null && { parentId }),
    ...(isJob ? { withoutMessage: 'job' } : isDeadLetter && { withoutMessage: 'dead-letter' }),
  };
}
