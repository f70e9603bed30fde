/** Writes values and names as the parts of a key, so that different ones never give the same key. */
import { createHash } from 'node:crypto';
import { types } from 'node:util';
import { EncodeError } from '../../errors.ts';
import { dumps } from '../../protocol/serializers/json.ts';
import { watchEmptied } from '../../protocol/values/emptied.ts';
import { dictEntries } from '../../protocol/values/python-repr.ts';
import { DateTime, Decimal, isTextType } from '../../protocol/values/typed-values.ts';
import { isPlainObject } from '../../util/values/objects.ts';

/** A longer text is hashed, because keys appear in Redis keys, listings and metrics. */
const MAX_KEY_LENGTH = 256;

const DIGEST = /^#[\da-f]{64}$/u;

/**
 * Returns a value's own text, or its digest if it is a list, an object or a long text. Equivalent values, such as `7`
 * and `'7'` or a UUID and its string, give the same key, at any depth.
 * @throws if the value cannot be serialized
 */
export function keyText(value: unknown): string {
  const content = contentOf(value);
  // A text that looks like a digest is hashed too, or it could imitate another value.
  if (typeof content !== 'string' || content.length > MAX_KEY_LENGTH || DIGEST.test(content)) return digestOf(content);
  // Replace lone UTF-16 surrogates with U+FFFD. The key is stored in Redis as UTF-8, which cannot encode them, so the
  // key read back would otherwise differ from this one.
  return content.toWellFormed();
}

/** Percent-encodes `:` and `%` in the name of a task or limit. A key is `name:value`, and is split at the first colon. */
export function keyName(name: string): string {
  return name.replace(/[%:]/gu, encodeURIComponent);
}

export function digestOf(value: unknown): string {
  return `#${createHash('sha256').update(faithfulJson(value)).digest('hex')}`;
}

/** @throws EncodeError also for an object that would be written as `{}`, because all such objects would be equal. */
export function faithfulJson(value: unknown): string {
  return watchEmptied(
    () => dumps(value),
    (className, getter) => {
      if (getter !== undefined) return;
      throw new EncodeError(`an object of type ${className} has no enumerable properties and no toJSON() method`);
    },
  );
}

/** Replaces each scalar with its text, and each object with its sorted entries. Stored keys depend on this form. */
function contentOf(value: unknown): unknown {
  if (value === null || value === undefined) return null;
  if (typeof value === 'string') return value;
  if (typeof value === 'number' || typeof value === 'boolean' || typeof value === 'bigint') return String(value);
  if (isTextType(value) || value instanceof Decimal) return String(value);
  if (value instanceof Date) return value instanceof DateTime ? value.isoformat() : value.toJSON();
  if (Array.isArray(value)) return value.map(contentOf);
  if (!isPlainObject(value) && !types.isMap(value)) return { json: faithfulJson(value) };
  const entries = dictEntries(value).map(([name, item]) => [String(name), contentOf(item)] as const);
  return { entries: entries.sort(([a], [b]) => (a < b ? -1 : 1)) };
}
