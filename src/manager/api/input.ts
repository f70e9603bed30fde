/**
 * Validates request input against a Zod schema. Invalid input causes an InputError that lists the path of each problem.
 */
import type { z } from 'zod';
import { InputError } from '../../errors.ts';
import { nearestName } from '../../util/values/nearest.ts';
import { snakeCase } from '../../util/values/snake-case.ts';

export function read<Schema extends z.ZodType>(schema: Schema, value: unknown, what: string): z.output<Schema> {
  const result = schema.safeParse(value);
  if (result.success) return result.data;
  const issues = result.error.issues.map((issue) => ({
    path: [...issue.path, ...(issue.code === 'unrecognized_keys' ? issue.keys.slice(0, 1) : [])].map(String).join('.'),
    message: issue.code === 'unrecognized_keys' ? `${issue.message}${hintFor(issue.keys, schema)}` : issue.message,
  }));
  throw new InputError(
    `${what} cannot be used: ${issues
      .map(({ path, message }) => (path === '' ? message : `${path}: ${message}`))
      .join('; ')
      .slice(0, 500)}`,
    issues,
  );
}

/** Returns a "did you mean" hint for an unknown field, such as `taskName`, `task`, `type` or `task_nmae`. */
function hintFor([key = '']: readonly string[], schema: z.ZodType): string {
  const known = 'shape' in schema ? Object.keys(schema.shape as object) : [];
  const name = snakeCase(key);
  const suggestion =
    known.find((each) => each === name || each.startsWith(`${name}_`)) ??
    known.find((each) => each.endsWith(`_${name}`)) ??
    nearestName(name, known);
  return suggestion === null ? '' : `; did you mean "${suggestion}"?`;
}
