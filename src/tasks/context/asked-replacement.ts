/** Tracks the calls of `task.replace`, so that a run ends with its replacement even if the handler drops the promise or its Ignore. */
import { IllegalStateError } from '../../errors.ts';
import { Observed } from '../../util/async/observed.ts';
import { describeReason, isIgnore, isRetry } from '../outcome/predicates.ts';
import type { TaskLogger } from '../outcome/task-logger.ts';
import { isInHook, isLate } from './write-guard.ts';

/** A property of the run's context, because a WeakMap lookup for every run would slow the hot path. */
const ASKED = Symbol.for('celeriac.askedReplacements');
const SENDING = Symbol.for('celeriac.replacementSend');

interface Run {
  [SENDING]?: Promise<unknown> | undefined;
  readonly logger: TaskLogger;
  [ASKED]?: { readonly replacing: Promise<never>; readonly shown: { readonly isAwaited: boolean } }[];
}

/** The replacement of a run that has ended would overwrite its outcome. */
export function refuseLateReplacement(run: { readonly name: string }): void {
  if (isLate(run)) throw new IllegalStateError(`task "${run.name}" cannot be replaced: its run has ended`);
}

/**
 * Records a call of `task.replace`, and returns the promise for the handler.
 * @param replacing - rejects with Ignore once the replacement is sent
 */
export function noteReplacement(run: Run, replacing: Promise<never>): Promise<never> {
  // The run already has its outcome, and cannot fail with a refusal. So the caller gets the plain promise, whose
  // rejection is reported if nothing handles it.
  if (isLate(run) || isInHook(run)) return replacing;
  const shown = new Observed<never>((_, reject) => void replacing.catch(reject));
  shown.markHandled();
  (run[ASKED] ??= []).push({ replacing, shown });
  return shown;
}

/**
 * Returns undefined if the run has not called `task.replace`. Otherwise waits for those calls, and resolves to the Ignore
 * of a replacement that was sent, or else to a refusal that the handler has not seen, or else to undefined.
 *
 * @param thrown - what the handler has thrown, if anything
 */
export function replacementEnd(run: Run, thrown?: unknown): Promise<unknown> | undefined {
  const asked = run[ASKED];
  if (asked === undefined) return undefined;
  return Promise.all(asked.map(({ replacing }) => replacing.catch((reason: unknown) => reason))).then((reasons) => {
    const sent = reasons.findLast(isIgnore);
    if (sent === undefined) return reasons.find((_, at) => asked[at]?.shown.isAwaited === false);
    if (thrown instanceof Error && !isIgnore(thrown) && !isRetry(thrown))
      run.logger.warn(`"${describeReason(thrown)}" is ignored, because the task has replaced itself`, {
        error: thrown,
      });
    return sent;
  });
}

/** Records the send of a replacement until it has ended. */
export function noteReplacementSend<Result>(run: Run, sending: Promise<Result>): Promise<Result> {
  run[SENDING] = sending;
  return sending.finally(() => {
    if (run[SENDING] === sending) run[SENDING] = undefined;
  });
}

export function replacementSendOf(run: Run): Promise<unknown> | undefined {
  return run[SENDING];
}
