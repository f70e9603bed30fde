/**
 * Tells a caller that the result it waits for is ignored.
 * Differs from Celery, whose `get()` returns None at once for the result object of such a call. Here it throws, unless
 * it has a timeout or signal. An outcome can still be stored: an error with `storeErrorsEvenIfIgnored`, or the result of a replacement.
 */
import type { Config } from '../config/config.ts';
import { IllegalStateError } from '../errors.ts';
import type { Logger } from '../log.ts';
import type { IgnoredResultsPort, ResultOrigin } from '../results/result-base.ts';
import { withoutAutoretry } from '../tasks/retry.ts';

interface App {
  readonly config: Config;
  readonly logger: Logger;
}

const FIX = 'To get it, set ignoreResult: false on the call, or in a chain on that step';

/** Maximum number of task names that are warned about, so that generated names cannot exhaust memory. */
const MAX_WARNED = 1_000;

export class IgnoredResults implements IgnoredResultsPort {
  readonly #app: App;
  readonly #optionOf: (task: string) => boolean | undefined;
  readonly #warned = new Set<string>();

  /** @param optionOf - returns `ignoreResult` of the task's definition, Python decorator or route, if one sets it. */
  constructor(app: App, optionOf: (task: string) => boolean | undefined) {
    this.#app = app;
    this.#optionOf = optionOf;
  }

  reasonFor({ task, ignoreResult }: ResultOrigin): string | undefined {
    const isIgnored = ignoreResult ?? this.#optionOf(task);
    if (isIgnored === true) return `the result of ${task} is ignored, so it is not stored. ${FIX}`;
    if (isIgnored === false || !this.#app.config.taskIgnoreResult) return undefined;
    // The message leaves the choice to the worker, whose settings are usually the same as this app's.
    return `task_ignore_result is set, so the result of ${task} is probably not stored. ${FIX}`;
  }

  onEndlessWait(origin: ResultOrigin): void {
    const reason = this.reasonFor(origin);
    if (reason === undefined) return;
    if (origin.ignoreResult ?? this.#optionOf(origin.task))
      throw withoutAutoretry(new IllegalStateError(`get() would never end: ${reason}`));
    if (this.#warned.has(origin.task) || this.#warned.size >= MAX_WARNED) return;
    this.#warned.add(origin.task);
    this.#app.logger.warn(`A wait without a timeout may never end: ${reason}`);
  }
}
