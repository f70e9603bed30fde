/** Checks the filters that callers pass, because a part that is ignored selects more than the caller has chosen. */
import { InputError } from '../../errors.ts';

/**
 * A field takes one value, a list, or one of the given names. An `option` selects nothing, and is not checked. An
 * `owner` is one value that must not be undefined: without a login, `{ userId: session.userId }` would otherwise match
 * the data of all users.
 */
type Field = 'one' | 'owner' | 'list' | 'option' | readonly string[];

export type FilterFields<Filter> = Readonly<Record<keyof Filter, Field>>;

/**
 * Accepts an omitted filter, and undefined fields other than an owner.
 * @throws TypeError if the filter is not an object, or has an unknown field.
 * @throws InputError if a value is empty, or is not of the field's kind.
 */
export function checkFilter<Filter>(method: string, filter: Filter | undefined, fields: FilterFields<Filter>): void {
  if (filter !== undefined) check(method, filter, fields, (field) => field !== 'owner');
}

/**
 * Like `checkFilter`, for a call that deletes or sends. Nothing may be undefined, because `{ group, since }` must not select
 * all groups if `group` is missing.
 */
export function checkSelection<Filter>(method: string, filter: Filter, fields: FilterFields<Filter>): void {
  if (filter === undefined) throw new InputError(`the filter of ${method}() is undefined. To select all, pass {}`);
  check(method, filter, fields, () => false);
}

function check<Filter>(
  method: string,
  filter: Filter,
  fields: FilterFields<Filter>,
  mayBeUndefined: (field: Field) => boolean,
): void {
  const advice = `${method}() takes one object with ${Object.keys(fields).join(', ')}`;
  // A list, a Map, a promise and URLSearchParams would all pass for a filter without fields.
  if (Object.prototype.toString.call(filter) !== '[object Object]') throw new TypeError(advice);
  for (const [path, value] of Object.entries(filter as object)) {
    const field = fields[path as keyof Filter];
    if (value === undefined && mayBeUndefined(field)) continue;
    if (!Object.hasOwn(fields, path)) throw new TypeError(`unknown filter "${path}": ${advice}`);
    const message = problemOf(value, value === undefined ? 'one' : field);
    if (message !== null) throw new InputError(`the filter ${path} of ${method}() ${message}`, [{ path, message }]);
  }
}

function problemOf(value: unknown, field: Field): string | null {
  if (field === 'option') return null;
  if (field === 'list') return Array.isArray(value) ? null : 'must be a list';
  if (typeof field !== 'string') return field.includes(value as string) ? null : `must be one of ${field.join(', ')}`;
  if (Array.isArray(value)) return 'must be one value, not a list';
  if (Number.isNaN(value instanceof Date ? value.getTime() : value)) return 'is not a valid time or number';
  return (value ?? '') === '' ? 'is empty. Give it a value. Omit it only to select all values' : null;
}
