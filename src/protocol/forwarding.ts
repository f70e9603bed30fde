/**
 * Reads the body of a task message so that its values can be passed on exactly (serializers/verbatim.ts).
 *
 * The body is decoded into the plain form, which handlers, features and user code see. Each signature of a later task
 * remembers its verbatim form, and code that sends one passes it through `forwarded`.
 */
import { constants } from 'node:buffer';
import { isPlainObject, listOf } from '../util/values/objects.ts';
import { bodyBytes, readBody, type Envelope, type ReadBodyOptions } from './envelope.ts';
import { mayHaveTypedValue, loads } from './serializers/json.ts';
import { findCustomSerializer } from './serializers/own-serializers.ts';
import { JSON_TYPE } from './serializers/serializers.ts';
import {
  assertKnownTypes,
  fieldsOf,
  keepVerbatim,
  loadsVerbatim,
  mayDiffer,
  plainForm,
} from './serializers/verbatim.ts';
import { PAYLOAD_TEXT, type OwnArguments, type TaskBody, type TaskEmbed } from './task-message.ts';
import { UnsupportedValueError } from './values/unsupported-value.ts';
import { globalSingleton } from '../util/values/global-singleton.ts';
import { asText, noteUntyped } from './values/as-text.ts';
import { hasMetTextTypes } from './values/typed-values.ts';

export const ACCUMULATE = 'celery.accumulate';

const FORWARDERS: ReadonlySet<unknown> = new Set([
  ACCUMULATE,
  'celery.chord_unlock',
  'celery.chunks',
  'celery.group',
  'celery.chord',
]);

/** Returns true for a built-in task that only passes its arguments on. They are then read like later tasks. */
export function isForwarder(task: unknown): boolean {
  return FORWARDERS.has(task);
}

/** The verbatim forms of decoded values, by their plain forms. A value has an entry only if the two differ. */
const verbatimForms = globalSingleton('verbatimForms', () => new WeakMap<object, unknown>());

/**
 * Returns the verbatim form of a later task's signature, of a list of them, of an argument of a forwarder, or of a
 * value from `received`. Changes that user code has made to it are kept. Any other value is returned as it is.
 */
export function forwarded<Value>(value: Value): Value {
  if (typeof value !== 'object' || value === null) return value;
  const verbatim = verbatimForms.get(value);
  if (verbatim !== undefined) return keepVerbatim(value, verbatim);
  return Array.isArray(value) && value.some(hasVerbatim) ? (value.map(forwarded) as Value) : value;
}

/** Returns a value as user code gets it (values/as-text.ts). `forwarded` turns an object or list back. */
export function received<Value>(value: Value): Value {
  const text = asText(value);
  if (text !== value) remember(text, forwarded(value));
  return text;
}

/** Returns true if `forwarded` has another form of this very value. */
export function hasVerbatim(value: object): boolean {
  return verbatimForms.has(value);
}

/** Lets `forwarded` treat a copy like its original. */
export function shareVerbatim(original: object, copy: object): void {
  const verbatim = verbatimForms.get(original);
  if (verbatim !== undefined) verbatimForms.set(copy, verbatim);
}

/** Returns a copy of an `embed`, or of a request or record with the same fields, with verbatim signatures. */
export function withForwarded<Holder extends Readonly<Record<keyof TaskEmbed, unknown>>>(holder: Holder): Holder {
  const { callbacks, errbacks, chain, chord } = holder;
  return {
    ...holder,
    callbacks: forwarded(callbacks),
    errbacks: forwarded(errbacks),
    chain: forwarded(chain),
    chord: forwarded(chord),
  };
}

/** Like `readBody`, for a task message. A type that is unknown here is refused only in the task's own arguments. */
export function readTaskPayload(envelope: Envelope, options: ReadBodyOptions): unknown {
  const { task, compression } = envelope.headers;
  return readBody(envelope, options, isForwarder(task) ? loadsForwarder : compression ? loadsCompressed : loadsCall);
}

/** Keeps the text for `differingArguments`, which cannot await a second decompression. */
function loadsCompressed(text: string): unknown {
  const payload = loadsCall(text);
  const isKept = typeof payload === 'object' && payload !== null && mayDiffer(text);
  return isKept ? Object.defineProperty(payload, PAYLOAD_TEXT, { value: text }) : payload;
}

/** Up to this length of a body, searching its arguments for typed values costs less than noting that it has none. */
const MAX_SEARCHED_LENGTH = 256;

/**
 * Parses `[args, kwargs, embed]`, or an object that has the arguments and the fields of `embed`, as in protocol 1.
 * @throws DecodeError
 */
export function loadsCall(text: string): unknown {
  try {
    const decoded = loads(text);
    if (hasMetTextTypes() && text.length > MAX_SEARCHED_LENGTH && !mayHaveTypedValue(text)) {
      const { args, kwargs } = partsOf(decoded);
      for (const part of [args, kwargs]) noteUntyped(part);
    }
    if (!hasLaterTasks(decoded) || !mayDiffer(text)) return decoded;
  } catch (error) {
    if (!(error instanceof UnsupportedValueError)) throw error;
    const { args, kwargs } = partsOf(loadsVerbatim(text));
    assertKnownTypes([args, kwargs]);
  }
  return loadsBothForms(text, false);
}

function loadsForwarder(text: string): unknown {
  return mayDiffer(text) ? loadsBothForms(text, true) : loads(text);
}

function loadsBothForms(text: string, forwardsArguments: boolean): unknown {
  const verbatim = loadsVerbatim(text);
  const plain = plainForm(verbatim);
  const [plainParts, verbatimParts] = [partsOf(plain), partsOf(verbatim)];
  for (const name of ['callbacks', 'errbacks', 'chain', 'chord']) {
    // One by one, because user code may add to or remove from a list.
    const signatures = listOf(verbatimParts.embed[name]);
    listOf(plainParts.embed[name]).forEach((signature, at) => remember(signature, signatures[at]));
  }
  if (forwardsArguments) {
    remember(plainParts.args, verbatimParts.args);
    const values = argumentValues(verbatimParts);
    argumentValues(plainParts).forEach((value, at) => remember(value, values[at]));
  }
  return plain;
}

function remember(plain: unknown, verbatim: unknown): void {
  if (plain !== verbatim && typeof plain === 'object' && plain !== null) verbatimForms.set(plain, verbatim);
}

function argumentValues({ args, kwargs }: BodyParts): unknown[] {
  return [...listOf(args), ...Object.values((fieldsOf(kwargs) ?? {}) as Record<string, unknown>)];
}

function hasLaterTasks(body: unknown): boolean {
  const embed: unknown = Array.isArray(body) ? body[2] : body;
  if (typeof embed !== 'object' || embed === null) return false;
  const { callbacks, errbacks, chain, chord } = embed as Partial<TaskEmbed>;
  return Boolean(callbacks || errbacks || chord || chain?.length);
}

interface BodyParts {
  readonly args: unknown;
  readonly kwargs: unknown;
  readonly embed: Readonly<Record<string, unknown>>;
}

/** Splits a body of either protocol. Its shape is validated later, so a malformed one just has no parts. */
function partsOf(body: unknown): BodyParts {
  const record = (value: unknown): Record<string, unknown> => {
    const fields = fieldsOf(value);
    return isPlainObject(fields) ? fields : {};
  };
  if (Array.isArray(body)) return { args: body[0], kwargs: body[1], embed: record(body[2]) };
  const embed = record(body);
  return { args: embed['args'], kwargs: embed['kwargs'], embed };
}

type VerbatimOfBody = Pick<TaskBody, 'verbatim'>;

const AGAIN = { accept: new Set([JSON_TYPE]), maxBytes: constants.MAX_STRING_LENGTH };

/**
 * Decodes a message again for the verbatim form of the task's own arguments, which only retries, reruns, jobs and Python's
 * locks need. Returns null if the message is not JSON. The message must have been decoded successfully before.
 */
export async function verbatimArguments(
  envelope: Envelope,
  { verbatim }: VerbatimOfBody = {},
): Promise<OwnArguments | null> {
  if (typeof verbatim === 'object') return verbatim;
  return isJson(envelope) ? ownArguments(await readBody(envelope, AGAIN, loadsVerbatim)) : null;
}

/** Like `verbatimArguments`, but needs the message's body, and may return null if the plain form is the same. */
export function differingArguments(envelope: Envelope, { verbatim }: VerbatimOfBody): OwnArguments | null {
  if (verbatim !== undefined) return typeof verbatim === 'string' ? differingIn(verbatim) : verbatim;
  if (!isJson(envelope) || envelope.headers['compression']) return null;
  return differingIn(bodyBytes(envelope).toString());
}

/** Spares a later `differingArguments` its work if the plain form is the same. */
export function noteIfSame(envelope: Envelope, body: VerbatimOfBody): void {
  if (body.verbatim === undefined && differingArguments(envelope, body) === null) body.verbatim = '';
}

/** Returns the verbatim arguments in the text of a call (`loadsCall`), or null if the plain form is the same. */
export function differingIn(text: string): OwnArguments | null {
  return mayDiffer(text) ? ownArguments(loadsVerbatim(text)) : null;
}

function isJson({ contentType }: Envelope): boolean {
  return contentType === JSON_TYPE && findCustomSerializer(JSON_TYPE) === undefined;
}

function ownArguments(body: unknown): OwnArguments {
  const { args, kwargs } = partsOf(body);
  return { args: (args ?? []) as TaskBody['args'], kwargs: fieldsOf(kwargs ?? {}) as TaskBody['kwargs'] };
}
