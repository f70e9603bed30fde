/** What is given in place of a signature most often, and what to write instead. */
import { InvalidSignatureError } from '../errors.ts';
import { IS_SIGNATURE, nameOf, readSignatureParts, signatureNamed } from '../protocol/signature.ts';
import { listOf } from '../util/values/objects.ts';

/** @throws InvalidSignatureError for a task, a promise, or the result of a call. */
export function refuseMistaken(value: unknown, where = 'signature'): void {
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
 * One of the callbacks or errbacks of a task. Workers discard a task with one that they cannot read, so it is refused here.
 * As in Python, the name of a task alone will do.
 *
 * @throws InvalidSignatureError
 */
export function readLink(value: unknown, option: 'link' | 'linkError'): unknown {
  if (typeof value === 'string' && value !== '') return signatureNamed(value);
  refuseMistaken(value, option);
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    throw new InvalidSignatureError(`${option} must be a signature, such as add.s(2), found ${nameOf(value)}`);
  }
  if (!(IS_SIGNATURE in value)) readSignatureParts(value, option);
  return value;
}

/** All of them, or null where there are none. Celery: maybe_list. @throws InvalidSignatureError */
export function readLinks(value: unknown, option: 'link' | 'linkError'): readonly unknown[] | null {
  return value === undefined || value === null ? null : listOf(value).map((each) => readLink(each, option));
}
