/** Records the calls that an app sends, for tests of code that sends tasks. */
import type { Celeriac } from '../app/app.ts';
import { noResults } from '../client/no-results.ts';
import type { CallRecorder } from '../client/send.ts';
import { IllegalStateError } from '../errors.ts';
import type { SentTask } from '../tasks/context/context.ts';
import { mapMembers } from './received-arguments.ts';

/** The calls that {@link recordCalls} has recorded. */
export interface RecordedCalls {
  /** The calls so far, in order. Later steps of a canvas are in the options `chain` and `chord` of its first tasks. */
  readonly sent: readonly SentTask[];
  /** Ends the recording, so that the app sends to Redis again. Idempotent. */
  readonly stop: () => void;
}

/**
 * Records all calls of an app instead of sending them, until `stop()`. It needs no Redis, and no task runs.
 * @throws IllegalStateError if the app is being recorded already.
 * @example
 * ```ts
 * import assert from 'node:assert/strict';
 * import { recordCalls } from 'celeriac/testing';
 * import { add, app } from './tasks.ts';
 *
 * const { sent, stop } = recordCalls(app);
 * await add.delay(2, 2);
 * stop();
 * assert.deepEqual(sent[0]?.args, [2, 2]);
 * ```
 */
export function recordCalls(app: Celeriac): RecordedCalls {
  const { sender } = app;
  if (sender.recorder !== undefined)
    throw new IllegalStateError(
      `the calls of app "${app.name}" are being recorded already: stop() that recording first`,
    );
  const sent: SentTask[] = [];
  const recorder: CallRecorder = { captureSend: (call) => void sent.push(asWritten(call)), backend: noResults() };
  sender.recorder = recorder;
  return {
    sent,
    stop: () => {
      if (sender.recorder === recorder) sender.recorder = undefined;
    },
  };
}

/**
 * Copies a call, because its sender may reuse the arguments.
 * Removes `ignoreResult` unless it is true: celeriac adds it to every call of the app's tasks, and no test expects that.
 */
export function asWritten({ options, ...call }: SentTask): SentTask {
  const { ignoreResult, ...others } = options;
  return snapshot({ ...call, options: ignoreResult === true ? options : others }) as SentTask;
}

/** Copies arrays, plain objects and Maps. Other values keep their identity, and with it their class. */
function snapshot(value: unknown, ancestors: readonly unknown[] = []): unknown {
  return ancestors.includes(value) ? value : mapMembers(value, '', (member) => snapshot(member, [...ancestors, value]));
}
