/**
 * zod schemas for task arguments that are Python types, such as datetime and Decimal. Each accepts the decoded
 * value or its string form, and passes the value to the handler. Celery has no equivalent.
 *
 * Each schema is created on first access, so zod is only loaded by apps that use it.
 */
import type { z } from 'zod';
import { keepClassNames } from '../../errors.ts';
import { DateTime, Decimal } from '../../protocol/values/typed-values.ts';
import { zod } from '../../util/packages.cjs';
import { errorMessage } from '../../util/values/error-message.ts';

// The schemas' messages name these classes.
keepClassNames({ DateTime, Decimal });

/** Schemas for Python's typed values, for use in the schema of a task's arguments. */
export const valueSchemas = lazily({
  /** A `DateTime`, or an ISO 8601 string that is converted to one. */
  dateTime: () => valueSchema(DateTime),
  /** A `Decimal`, or a string that is converted to one. */
  decimal: () => valueSchema(Decimal),
  /** An integer of any size. Values above 2^53 - 1 are bigints. */
  integer: () => zod().union([zod().int(), zod().bigint()]),
});

function lazily<Parts extends Record<string, () => unknown>>(
  parts: Parts,
): { readonly [Name in keyof Parts]: ReturnType<Parts[Name]> } {
  const made = {} as { [Name in keyof Parts]: ReturnType<Parts[Name]> };
  for (const name of Object.keys(parts)) {
    const get = (): unknown => {
      const value = parts[name]?.();
      Object.defineProperty(made, name, { value, enumerable: true });
      return value;
    };
    Object.defineProperty(made, name, { get, enumerable: true, configurable: true });
  }
  return made;
}

function valueSchema<Value extends object>(type: new (text: string) => Value): z.ZodType<Value, Value | string> {
  const { instanceof: instanceOf, NEVER, string, union } = zod();
  const fromString = string().transform((text, context) => {
    try {
      return new type(text);
    } catch (error) {
      context.addIssue({ code: 'custom', message: errorMessage(error) });
      return NEVER;
    }
  });
  // When no member of a union matches, zod only reports "Invalid input". Give a better message: for a string, why it
  // could not be parsed, and for anything else, the expected type.
  return union([instanceOf(type), fromString], {
    error: ({ input, errors }) =>
      typeof input === 'string'
        ? errors.at(-1)?.[0]?.message
        : `expected ${type.name}, or its string form, received ${input === null ? 'null' : typeof input}`,
  });
}
