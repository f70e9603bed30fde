/** Records the calls that an app sends, for tests of code that sends tasks. */
import type { Celeriac } from '../app/app.ts';
import { DisabledBackend, type Backend } from '../backend/backend.ts';
import { NoChords } from '../backend/chords.ts';
import { NoGroups } from '../backend/groups.ts';
import type { CallRecorder } from '../client/send.ts';
import { BackendError, IllegalStateError } from '../errors.ts';
import type { SentTask } from '../tasks/context/context.ts';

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
 * import { add, app } from './tasks.js';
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

/** Removes `ignoreResult` unless it is true: celeriac adds it to every call of the app's tasks, and no test expects that. */
export function asWritten({ options, ...call }: SentTask): SentTask {
  const { ignoreResult, ...others } = options;
  return { ...call, options: ignoreResult === true ? options : others };
}

/** Returns a backend that accepts the writes that sending a chord needs, and fails reads at once. */
function noResults(): Backend {
  const discard = (): Promise<void> => Promise.resolve();
  const refuse = (): never => {
    throw new BackendError(
      'a recorded call does not run, so it has no result: use startTestWorker to test with results',
    );
  };
  const reject = async (): Promise<never> => refuse();
  return Object.assign<Backend, Partial<Backend>>(new DisabledBackend(), {
    isEnabled: true,
    chords: Object.assign(new NoChords(), { setSize: discard }),
    groups: Object.assign(new NoGroups(), { save: discard }),
    fetch: reject,
    fetchMany: reject,
    wait: reject,
    watch: refuse,
  });
}
