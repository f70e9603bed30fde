/** Tracks the calls of `task.replace`, so that a run ends with its replacement even if the handler drops the promise or its Ignore. */
import { IllegalStateError } from '../../errors.ts';
import { Observed } from '../../util/async/observed.ts';
import { describeReason, isIgnore, isRetry } from '../outcome/predicates.ts';
import type { TaskLogger } from '../outcome/task-logger.ts';
import { isInHook, isLate } from './write-guard.ts';

/** A property of the run's context, because a WeakMap lookup for every run would slow the hot path. */
const ASKED = Symbol.for('celeriac.askedReplacements');
const SENDING = Symbol.for('celeriac.replacementSend');

interface Send {
  readonly ended: Promise<unknown>;
  /** How many publish signals are waiting for their receivers. */
  signals: number;
  onSignal?: () => void;
}

interface Run {
  [SENDING]?: Send | undefined;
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
  run[SENDING] = { ended: sending, signals: 0 };
  return sending.finally(() => {
    if (run[SENDING]?.ended === sending) run[SENDING] = undefined;
  });
}

/**
 * Returns a promise while the send of a replacement waits for Redis, which settles when that wait ends. A signal's receiver
 * is user code that may never return, so the wait for one does not count.
 */
export function replacementSendOf(run: Run): Promise<unknown> | undefined {
  const send = run[SENDING];
  if (send === undefined || send.signals > 0) return undefined;
  return Promise.race([send.ended, new Promise<void>((resolve) => (send.onSignal = resolve))]);
}

/**
 * Emits a signal for a message that `run` sends.
 *
 * @throws IllegalStateError if the run is replacing itself, and has reached its hard time limit during the receivers
 */
export async function emitForSend<Result>(
  run: (Run & { readonly name: string }) | undefined,
  emit: () => Promise<Result>,
): Promise<Result> {
  const send = run?.[SENDING];
  if (run === undefined || send === undefined) return emit();
  send.signals += 1;
  send.onSignal?.();
  const result = await emit().finally(() => (send.signals -= 1));
  refuseLateReplacement(run);
  return result;
}
