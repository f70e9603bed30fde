/**
 * Keeps each failed task for the history. Reruns of the task wait until its failure is settled (../rerun-lock.ts), so a
 * caller can ask for a rerun as soon as it sees FAILURE.
 */
import type { Delivery } from '../../../broker/holding/delivery.ts';
import type { Config } from '../../../config/config.ts';
import { exceptionRepr } from '../../../protocol/exceptions.ts';
import type { Parts } from '../../../worker/parts.ts';
import type { Request } from '../../../worker/request/request.ts';
import { firstAttemptOf, isDeadLetter } from '../../../worker/settling/end-failed.ts';
import type { Failure } from '../../../worker/settling/failure-value.ts';
import type { WorkerFeature } from '../../../worker/settling/features.ts';
import { isJob } from '../../jobs/worker/jobs.ts';
import { MAX_NAME_LENGTH, MAX_TEXT_LENGTH } from '../changes.ts';
import { originOf } from '../error-origin.ts';
import { failureBounds, storeFailure, type FailureFacts } from '../failures.ts';
import { HistoryKeys } from '../keys.ts';
import { cutText } from '../../../util/values/cut-text.ts';
import { maskedText } from '../../../util/values/masked-text.ts';
import { RerunLock } from '../rerun-lock.ts';
import { scopeField } from '../../../protocol/scope.ts';
import { throttledWarning } from '../../../log/throttled-warning.ts';
import { withTimeout } from '../../../util/async/with-timeout.ts';

type Ports = Pick<Parts, 'broker' | 'channel' | 'config' | 'logger'>;

/** An outage of the broker must not keep a failure out of the result backend. No rerun can be sent then anyway. */
const MAX_LOCK_WAIT_MS = 2000;

export class FailureHistory implements WorkerFeature {
  readonly #parts: Ports;
  readonly #keys: HistoryKeys;
  /** Null if the settings disable the history of failures. */
  readonly #bounds: ReturnType<typeof failureBounds>;
  readonly #settling = new WeakMap<Delivery, { readonly lock: RerunLock; write?: Promise<void> }>();
  readonly #warn: (text: string) => void;

  constructor(parts: Ports) {
    this.#warn = throttledWarning(parts.logger);
    this.#parts = parts;
    this.#keys = new HistoryKeys(parts.broker.keys);
    this.#bounds = failureBounds(parts.config);
  }

  failing(delivery: Delivery, taskId: string): Promise<void> {
    const lock = new RerunLock(this.#parts.channel.redis, this.#keys, taskId);
    this.#settling.set(delivery, { lock });
    return withTimeout(MAX_LOCK_WAIT_MS, lock.seize());
  }

  /** The write is not awaited: it uses the same connection as the ack, so Redis stores it before the message is removed. */
  failed(request: Request, failure: Failure): void {
    const { channel, config } = this.#parts;
    const settling = this.#settling.get(request.delivery);
    if (this.#bounds === null || settling === undefined) return;
    settling.write = storeFailure(channel.redis, this.#keys, this.#bounds, {
      id: request.id,
      facts: factsOf(request, failure, config),
      message: isDeadLetter(request) ? '' : firstAttemptOf(request),
    }).catch((error: unknown) => {
      this.#warn(`The message of a failed task was not kept, so the task cannot be run again: ${String(error)}`);
    });
  }

  settled(delivery: Delivery): void {
    const settling = this.#settling.get(delivery);
    if (settling !== undefined) void Promise.resolve(settling.write).then(() => settling.lock.release());
  }
}

function factsOf(request: Request, { exception, traceback }: Failure, config: Config): FailureFacts {
  const masked = (text: string | null): string => maskedText(text ?? '', MAX_TEXT_LENGTH, config.celeriacSecretNames);
  const { id, delivery, hostname } = request;
  const { task, argsrepr, kwargsrepr, retries, rootId, parentId } = request.headers;
  const entry = request.headers.custom['periodic_task_name'];
  const origin = traceback === null ? undefined : originOf(traceback);
  return {
    name: task,
    queue: delivery.queue,
    worker: hostname,
    exception: masked(exceptionRepr(exception)),
    ...(config.celeriacHideArguments ? {} : { args: masked(argsrepr), kwargs: masked(kwargsrepr) }),
    ...scopeField(config, request.headers.custom),
    ...(retries > 0 && { retries }),
    ...(rootId !== null && rootId !== id && { rootId }),
    ...(parentId !== null && { parentId }),
    ...(typeof entry === 'string' && { periodicTask: cutText(entry, MAX_NAME_LENGTH) }),
    ...(isJob(request) ? { withoutMessage: 'job' } : isDeadLetter(request) && { withoutMessage: 'dead-letter' }),
    ...(origin && { origin }),
  };
}
