/**
 * Parses serialized signatures: `{task, args, kwargs, options, subtask_type, immutable}`. Missing optional fields get
 * defaults, but fields of the wrong type are rejected. Counterpart: Signature as a dict, celery/canvas.py, 5.6.3.
 * Python fails on such input later, with a KeyError or AttributeError. This code throws an InvalidSignatureError that
 * names the field.
 */
import { InvalidSignatureError } from '../errors.ts';
import { isPlainObject } from '../util/values/objects.ts';
import { receivedId } from './typed-ids.ts';
import { fieldsOf, plainForm } from './serializers/verbatim.ts';

/**
 * Maximum nesting depth of signatures. The serializers could not write much deeper ones, since JSON is limited to 512
 * levels.
 */
export const MAX_SIGNATURE_DEPTH = 200;

/** The validated fields of a serialized signature. */
export interface SignatureParts {
  readonly task: string;
  readonly args: readonly unknown[];
  readonly kwargs: Readonly<Record<string, unknown>>;
  readonly options: Readonly<Record<string, unknown>>;
  /** One of `chain`, `group`, `chord`, `xmap`, `xstarmap` and `chunks`, or null for a single task. */
  readonly subtaskType: string | null;
  readonly immutable: boolean;
  /** Any other fields of the signature, such as `chord_size` from older producers. */
  readonly extra: Readonly<Record<string, unknown>>;
}

const NAMES: ReadonlySet<string> = new Set(['task', 'args', 'kwargs', 'options', 'subtask_type', 'immutable']);

/**
 * Brand that lets other copies of this package in the same process recognize a signature and read it through
 * `toJSON()`.
 */
export const IS_SIGNATURE = Symbol.for('celeriac.signature');

/**
 * Validates a serialized signature and returns its fields.
 * @param where - label of the signature in error messages, such as `chord body`.
 * @throws InvalidSignatureError if the task name is missing or a field has the wrong type.
 */
export function readSignatureParts(given: unknown, where = 'signature'): SignatureParts {
  const data = isBrandedSignature(given) ? given.toJSON() : given;
  if (!isPlainObject(data)) throw new InvalidSignatureError(`${where} must be an object, found ${nameOf(data)}`);
  const { task, subtask_type: subtaskType = null, immutable = null } = data;
  if (typeof task !== 'string' || task === '') {
    throw new InvalidSignatureError(`${where} must name its task, found ${nameOf(task)}`);
  }
  if (subtaskType !== null && typeof subtaskType !== 'string') {
    throw invalidField(task, 'subtask_type', 'a string or null', subtaskType);
  }
  let extra: Record<string, unknown> | undefined;
  for (const name of Object.keys(data)) if (!NAMES.has(name) && name !== '__proto__') (extra ??= {})[name] = data[name];
  return {
    task,
    args: readList(task, data['args']),
    kwargs: readRecord(task, 'kwargs', data['kwargs']),
    options: withStringId(plainOptions(readRecord(task, 'options', data['options']))),
    subtaskType: subtaskType === '' ? null : subtaskType,
    immutable: immutable !== null && immutable !== false && immutable !== 0,
    extra: extra ?? {},
  };
}

/**
 * Returns a signature without arguments or options. Used if only a task name is given, as in Python's
 * `link='tasks.next'`.
 */
export function signatureNamed(task: string): Readonly<Record<string, unknown>> {
  return { task, args: [], kwargs: {}, options: {}, subtask_type: null, immutable: false };
}

/** Returns true for a signature of any copy of this package. */
export function isBrandedSignature(given: unknown): given is { readonly toJSON: () => unknown } {
  return typeof given === 'object' && given !== null && IS_SIGNATURE in given;
}

function readList(task: string, value: unknown): readonly unknown[] {
  if (value === undefined || value === null) return [];
  if (Array.isArray(value)) return value as unknown[];
  throw invalidField(task, 'args', 'an array or null', value);
}

function readRecord(task: string, name: string, value: unknown): Readonly<Record<string, unknown>> {
  if (value === undefined || value === null) return {};
  const fields = fieldsOf(value);
  if (isPlainObject(fields)) return fields;
  throw invalidField(task, name, 'an object or null', value);
}

/** The options that hold signatures, whose arguments are passed on. */
const SIGNATURE_OPTIONS: ReadonlySet<string> = new Set(['link', 'link_error', 'chord', 'chain']);

/** Converts verbatim options, such as `countdown: 5.0`, to the plain form, because this process reads them. */
function plainOptions(options: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  let plain = options;
  for (const [name, value] of Object.entries(options)) {
    if (typeof value !== 'object' || SIGNATURE_OPTIONS.has(name)) continue;
    const converted = plainForm(value);
    if (converted !== value) plain = { ...plain, [name]: converted };
  }
  return plain;
}

/** Converts a `task_id` option that is a UUID to a string. Python sends one for `signature.set(task_id=order.uuid)`. */
function withStringId(options: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  const id = receivedId(options['task_id']);
  return id === options['task_id'] ? options : { ...options, task_id: id };
}

export function invalidField(task: string, name: string, expected: string, value: unknown): InvalidSignatureError {
  return new InvalidSignatureError(`signature of "${task}": ${name} must be ${expected}, found ${nameOf(value)}`);
}

/** Returns a short description of a value for error messages. */
export function nameOf(value: unknown): string {
  if (value === undefined) return 'nothing';
  if (value === null || typeof value === 'boolean' || typeof value === 'number') return String(value);
  if (typeof value === 'string') return JSON.stringify(value.length > 80 ? `${value.slice(0, 80)}...` : value);
  if (Array.isArray(value)) return 'an array';
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`;
}
