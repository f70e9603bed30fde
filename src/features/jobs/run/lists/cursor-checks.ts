/** Finds cursors that a later run would not get back as they were. */
import { types } from 'node:util';
import { warnOnce, type ValueOwner } from '../../../../log/warn-once.ts';

/**
 * Returns the class of a part of the cursor that is read back as another type, or null.
 *
 * @param copy - the cursor as a later run gets it
 * @param hasProgress - true if the job has stored a cursor. A Date is then accepted, because with another `cursorOf`
 * the job could not go on from that cursor
 * @throws TypeError if the cursor contains a Date
 */
export function checkCursor(task: ValueOwner, cursor: unknown, copy: unknown, hasProgress: boolean): string | null {
  const pairs = [...partsOf(cursor, copy)];
  if (!hasProgress && pairs.some(([given]) => types.isDate(given)))
    throw new TypeError(
      'cursor: the cursor contains a Date, which drops the microseconds of a database, so read would skip or repeat rows. ' +
        'Select the time as text, and use that in cursorOf',
    );
  const changed = pairs.find(([given, stored]) => typeOf(given) !== typeOf(stored));
  if (changed === undefined) return null;
  const type = typeOf(changed[0]);
  warnOnce(task, `cursor: after a pause or retry, ${changeOf(type)}`);
  return type;
}

export function nothingReadError(changedType: string): TypeError {
  return new TypeError(
    `cursor: read yielded nothing after the saved cursor, although the last run had not reached the end. Probably ${changeOf(changedType)}`,
  );
}

function changeOf(type: string): string {
  return `read does not get the cursor's ${type} back, but its JSON form. Return a string or number from cursorOf, and convert it back in read`;
}

/** Yields each part of a cursor with its stored copy. */
function* partsOf(given: unknown, stored: unknown): Generator<readonly [unknown, unknown]> {
  yield [given, stored];
  const type = typeOf(given);
  if ((type !== 'Array' && type !== 'Object') || type !== typeOf(stored)) return;
  for (const [key, part] of Object.entries(given as object))
    if (part !== undefined) yield* partsOf(part, Reflect.get(stored as object, key));
}

/** A Buffer that becomes other bytes still compares equal in a query. */
function typeOf(value: unknown): string {
  if (typeof value !== 'object' || value === null) return typeof value;
  if (types.isDate(value)) return 'Date';
  if (types.isUint8Array(value)) return 'bytes';
  const { constructor } = (Object.getPrototypeOf(value) ?? {}) as { readonly constructor?: { readonly name: string } };
  return constructor?.name ?? 'Object';
}
