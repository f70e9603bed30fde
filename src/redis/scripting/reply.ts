/** Readers that validate the reply of a Lua script and convert it to a typed value. Import with `import * as reply`. */

/** Converts a reply to a typed value. Throws a TypeError if the reply has an unexpected shape. */
export type Reader<T> = (reply: unknown) => T;

type Fields<Shape> = { readonly [Name in keyof Shape]: Reader<Shape[Name]> };

function mismatch(expected: string, reply: unknown): never {
  const found = reply === null ? 'nil' : Array.isArray(reply) ? `a list of ${reply.length}` : `a ${typeof reply}`;
  throw new TypeError(`expected ${expected}, got ${found}`);
}

function asList(reply: unknown): readonly unknown[] {
  return Array.isArray(reply) ? reply : mismatch('a list', reply);
}

export const ignored: Reader<void> = () => undefined;

export const integer: Reader<number> = (reply) => (typeof reply === 'number' ? reply : mismatch('an integer', reply));

/** Reads a boolean: 1 is true, and 0 and nil are false. Redis converts Lua's `false` to nil. */
export const flag: Reader<boolean> = (reply) => reply !== null && integer(reply) !== 0;

/** Reads a string. Also decodes the Buffers that scripts with `binary: true` return. */
export const text: Reader<string> = (reply) => {
  if (typeof reply === 'string') return reply;
  return Buffer.isBuffer(reply) ? reply.toString() : mismatch('a string', reply);
};

/** Reads a number that the script returned as a string, because Redis truncates Lua numbers to integers. */
export const decimal: Reader<number> = (reply) => Number(text(reply).replace('inf', 'Infinity'));

/** Reads a Buffer. The script must be defined with `binary: true`. */
export const bytes: Reader<Buffer> = (reply) => (Buffer.isBuffer(reply) ? reply : mismatch('bytes', reply));

/** Wraps a reader so that it returns null for nil, or for an item that is missing at the end of a list. */
export function optional<T>(read: Reader<T>): Reader<T | null> {
  return (reply) => (reply === null || reply === undefined ? null : read(reply));
}

export function list<T>(read: Reader<T>): Reader<T[]> {
  return (reply) => asList(reply).map((item) => read(item));
}

/**
 * Reads a list as an object, assigning its items in the order of `fields`. For example, `{ 3, 'a' }` becomes `{ count:
 * 3, name: 'a' }`.
 */
export function record<Shape extends object>(fields: Fields<Shape>): Reader<Shape> {
  const readAt = recordReader(fields);
  return (reply) => readAt(asList(reply), 0);
}

/** Reads the reply of HGETALL, or of a range with scores. */
export const pairs: Reader<[string, string][]> = (reply) =>
  rows({ name: text, value: text })(reply).map(({ name, value }) => [name, value]);

/** Reads a flat list as an array of objects. With two fields, `{ 3, 'a', 4, 'b' }` becomes two objects. */
export function rows<Shape extends object>(fields: Fields<Shape>): Reader<Shape[]> {
  const readAt = recordReader(fields);
  const width = Object.keys(fields).length;
  return (reply) => {
    const items = asList(reply);
    const records: Shape[] = [];
    for (let start = 0; start < items.length; start += width) records.push(readAt(items, start));
    return records;
  };
}

function recordReader<Shape>(fields: Fields<Shape>): (items: readonly unknown[], start: number) => Shape {
  const readers = Object.entries<Reader<unknown>>(fields);
  return (items, start) => {
    const result: Record<string, unknown> = {};
    let at = start;
    for (const [name, read] of readers) result[name] = read(items[at++]);
    return result as Shape;
  };
}
