/** Readers that check the reply of a script and give it a type. Use as `import * as reply`. */

/** Throws a TypeError when the reply has another shape. */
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

/** 1 is true; 0 and nil, which is what Redis makes of Lua's `false`, are false. */
export const flag: Reader<boolean> = (reply) => reply !== null && integer(reply) !== 0;

/** Also decodes a string of a script with `binary: true`. */
export const text: Reader<string> = (reply) => {
  if (typeof reply === 'string') return reply;
  return Buffer.isBuffer(reply) ? reply.toString() : mismatch('a string', reply);
};

/** A number sent as a string, because Redis cuts the fraction off a Lua number. */
export const decimal: Reader<number> = (reply) => Number(text(reply).replace('inf', 'Infinity'));

/** Needs `binary: true`. */
export const bytes: Reader<Buffer> = (reply) => (Buffer.isBuffer(reply) ? reply : mismatch('bytes', reply));

/** Nil, or a missing item at the end of a list, is null. */
export function optional<T>(read: Reader<T>): Reader<T | null> {
  return (reply) => (reply === null || reply === undefined ? null : read(reply));
}

export function list<T>(read: Reader<T>): Reader<T[]> {
  return (reply) => asList(reply).map((item) => read(item));
}

/** Names the positions of a list, in the order of `fields`: `{ 3, 'a' }` becomes `{ count: 3, name: 'a' }`. */
export function record<Shape extends object>(fields: Fields<Shape>): Reader<Shape> {
  const readAt = recordReader(fields);
  return (reply) => readAt(asList(reply), 0);
}

/** A flat list of records: `{ 3, 'a', 4, 'b' }` becomes two. */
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
