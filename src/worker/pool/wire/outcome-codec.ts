/**
 * Encodes a task's outcome as a frame, and decodes it again. A return value is serialized to JSON once, in the child,
 * and is passed on to Redis as a string. Other outcomes are small and rare, so the worker parses them. An outcome that
 * will be stored or sent with the pickle serializer is transferred as a pickle, because it may contain values that JSON
 * cannot represent.
 */
import { EncodeError } from '../../../errors.ts';
import { loadPickle } from '../../../protocol/pickle/read.ts';
import { dumpPickle } from '../../../protocol/pickle/write.ts';
import { dumps, EncodedJson, loads } from '../../../protocol/serializers/json.ts';
import { isResult } from '../../../protocol/values/python-repr.ts';
import { saferepr } from '../../../protocol/values/saferepr.ts';
import { describeError, tracebackOf } from '../../../tasks/outcome/failure.ts';
import type { RunOutcome, SuccessOutcome } from '../../../tasks/outcome/outcome.ts';
import { errorMessage } from '../../../util/values/error-message.ts';
import { FRAME, type Frame } from './frames.ts';
import type { SuccessHead } from './messages.ts';

/** The frame head that marks a JSON outcome other than success. */
const OTHER = '';

/** The frame head that marks an outcome of any kind whose body is a base64-encoded pickle. */
const PICKLED = 'pickle';

export interface EncodedOutcome {
  readonly frame: Frame;
  /** Set if the outcome could not be serialized, which makes the run fail. The error is passed to the task's hooks. */
  readonly error?: EncodeError;
}

/**
 * Encodes an outcome as a frame. An outcome that cannot be serialized becomes a failure.
 *
 * @param isResultUnused - true if the return value will never be read, so it does not have to be serializable.
 * @param serializer - the serializer for the result, or for the retry message.
 */
export function encodeOutcome(
  seq: number,
  outcome: RunOutcome,
  isResultUnused: boolean,
  serializer = 'json',
): EncodedOutcome {
  try {
    if (serializer === 'pickle') {
      const whole = outcome.kind === 'success' ? { ...outcome, ...shownIfResult(outcome.value) } : outcome;
      return { frame: frameOf(seq, PICKLED, dumpPickle(whole).toString('base64')) };
    }
    if (outcome.kind !== 'success') return { frame: frameOf(seq, OTHER, dumpsChecked(outcome)) };
    return { frame: frameOf(seq, successHead(outcome), dumps(outcome.value)) };
  } catch (error) {
    if (!(error instanceof EncodeError)) throw error;
    if (outcome.kind === 'success' && isResultUnused) {
      return { frame: frameOf(seq, successHead(outcome), dumps(saferepr(outcome.value))) };
    }
    // The replacement is sent already, perhaps with a serializer that can represent more, so the task must not fail.
    if (outcome.kind === 'ignored' && outcome.replacement?.call != null) {
      const replacement = { ...outcome.replacement, call: null };
      return encodeOutcome(seq, { ...outcome, replacement }, isResultUnused, serializer);
    }
    const { runtimeSeconds = 0 } = outcome as { readonly runtimeSeconds?: number };
    return { frame: frameOf(seq, OTHER, dumps(unexpectedFailure(error, runtimeSeconds))), error };
  }
}

/** Returns the outcome of a run that has failed outside its handler. */
export function unexpectedFailure(error: unknown, runtimeSeconds: number): RunOutcome {
  const [exception, traceback] = [describeError(error), tracebackOf(error)];
  return { kind: 'failure', exception, traceback, isExpected: false, runtimeSeconds };
}

/**
 * Serializes an outcome and checks that it can be parsed again.
 *
 * @throws EncodeError if the worker could not decode it, for example because a retry's arguments contain an unknown
 * `__type__`.
 */
function dumpsChecked(outcome: RunOutcome): string {
  const text = dumps(outcome);
  if (!text.includes('"__type__"')) return text;
  try {
    loads(text);
    return text;
  } catch (cause) {
    const why = errorMessage(cause);
    throw new EncodeError(`the task ended with data that cannot be read again: ${why}`, { cause });
  }
}

/** All outcome kinds except success. */
const KINDS: ReadonlySet<unknown> = new Set<RunOutcome['kind']>([
  'failure',
  'retry',
  'suspended',
  'ignored',
  'rejected',
  'paused',
  'revoked',
]);

/** @throws DecodeError, SyntaxError or RangeError if the frame does not contain a valid outcome. */
export function decodeOutcome({ head, body }: Frame): RunOutcome {
  if (head === OTHER || head === PICKLED) {
    const outcome = (head === OTHER ? loads(body) : loadPickle(Buffer.from(body, 'base64'))) as RunOutcome;
    if (!KINDS.has(outcome.kind) && !(head === PICKLED && outcome.kind === 'success'))
      throw new RangeError('no outcome');
    return outcome;
  }
  const known = JSON.parse(head) as SuccessHead;
  const value = new EncodedJson(body);
  if (typeof known === 'number') return { kind: 'success', value, runtimeSeconds: known };
  return { ...known, kind: 'success', value };
}

function successHead({ kind: _, value, ...rest }: SuccessOutcome): string {
  const known = { ...rest, ...shownIfResult(value) };
  return Object.keys(known).length === 1 ? String(known.runtimeSeconds) : dumps(known);
}

/**
 * If a task returns another task's result object, returns its repr for logs and monitors. After serialization, such an
 * object is indistinguishable from a plain list.
 */
function shownIfResult(value: unknown): { shown: string } | null {
  return typeof value === 'object' && value !== null && isResult(value) ? { shown: saferepr(value) } : null;
}

function frameOf(seq: number, head: string, body: string): Frame {
  return { kind: FRAME.outcome, seq, head, body };
}
