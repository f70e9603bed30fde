/** Error hints for values that are commonly passed instead of a signature. */
import { InvalidSignatureError } from '../errors.ts';
import { IS_SIGNATURE, nameOf, readSignatureParts, signatureNamed } from '../protocol/signature.ts';
import { listOf } from '../util/values/objects.ts';

/** @throws InvalidSignatureError if the value is a task, a promise or a task result instead of a signature. */
export function rejectCommonMistakes(value: unknown, where = 'signature'): void {
  if (typeof value !== 'object' || value === null) return;
  const has = (method: string): boolean => typeof Reflect.get(value, method) === 'function';
  if (has('si') && has('delay')) {
    const { name } = value as { readonly name?: unknown };
    throw new InvalidSignatureError(
      `${where}: "${String(name)}" is a task; write its call with .s(), as in add.s(2, 2)`,
    );
  }
  if (has('then') || has('asTuple')) {
    throw new InvalidSignatureError(`${where}: this is a call that was sent already; write .s() instead of .delay()`);
  }
}

/**
 * Validates a callback or errback before sending, because workers discard a task whose links they cannot parse. As in
 * Python, a plain task name is accepted.
 *
 * @throws InvalidSignatureError
 */
export function readLink(value: unknown, option: 'link' | 'linkError'): unknown {
  if (typeof value === 'string' && value !== '') return signatureNamed(value);
  rejectCommonMistakes(value, option);
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    throw new InvalidSignatureError(`${option} must be a signature, such as add.s(2), found ${nameOf(value)}`);
  }
  if (!(IS_SIGNATURE in value)) readSignatureParts(value, option);
  return value;
}

/**
 * Validates one link or a list of links. Returns a list, or null if the option is unset. Celery: maybe_list.
 * @throws InvalidSignatureError
 */
export function readLinks(value: unknown, option: 'link' | 'linkError'): readonly unknown[] | null {
  return value === undefined || value === null ? null : listOf(value).map((each) => readLink(each, option));
}
