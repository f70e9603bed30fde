/** Two copies of the package in one process: an error of one is an instance of the same class of the other. */
import { expect, test } from '@jest/globals';
import type { CanvasApp } from '../../src/canvas/canvas-app.ts';
import { chain } from '../../src/canvas/canvas.ts';
import { Group } from '../../src/canvas/group.ts';
import { asSignature, Signature } from '../../src/canvas/signature.ts';
import * as errors from '../../src/errors.ts';
import * as exceptions from '../../src/protocol/exceptions.ts';
import { encodeTyped } from '../../src/protocol/serializers/json-types.ts';
import * as values from '../../src/protocol/values/typed-values.ts';
import * as links from '../../src/redis/connection/open-links.ts';
import * as predicates from '../../src/tasks/outcome/predicates.ts';

type Classes = Record<string, abstract new (...args: never[]) => Error>;

const isErrorClass = (value: unknown): boolean =>
  typeof value === 'function' && (value as { prototype: unknown }).prototype instanceof Error;

const classesOf = (module: object): Classes =>
  Object.fromEntries(
    Object.entries(module as Record<string, unknown>).filter(([, value]) => isErrorClass(value)),
  ) as Classes;

test.each([
  ['errors', '../../src/errors.ts?copy', errors],
  ['predicates', '../../src/tasks/outcome/predicates.ts?copy', predicates],
])('instanceof recognizes error classes from another copy of the package: %s', async (_name, path, module) => {
  const ours = classesOf(module);
  const theirs = classesOf((await import(path)) as object);
  expect(Object.keys(ours).length).toBeGreaterThan(4);
  for (const [name, theirClass] of Object.entries(theirs)) {
    expect(theirClass).not.toBe(ours[name]);
    const error: unknown = Object.create(theirClass.prototype as object);
    const known = Object.keys(ours).filter((each) => error instanceof (ours[each] as Classes[string]));
    const expected = Object.keys(theirs).filter((each) => error instanceof (theirs[each] as Classes[string]));
    expect([name, known]).toEqual([name, expected]);
    expect(known).toContain(name);
  }
});

test("instanceof a user's error subclass does not match instances of its base class", () => {
  class Own extends errors.ConfigError {}
  expect([new errors.ConfigError('x') instanceof Own, new Own('x') instanceof errors.ConfigError]).toEqual([
    false,
    true,
  ]);
});

test('instanceof TaskError works across two copies of the package', async () => {
  const path = '../../src/protocol/exceptions.ts?copy';
  const theirs = (await import(path)) as typeof exceptions;
  const wire = { exc_type: 'Odd', exc_message: ['x'], exc_module: 'shop' };
  expect(theirs.TaskError).not.toBe(exceptions.TaskError);
  expect(new theirs.TaskError(wire) instanceof exceptions.TaskError).toBe(true);
  expect(new exceptions.TaskError(wire) instanceof theirs.TaskError).toBe(true);
  expect(new Error('x') instanceof exceptions.TaskError).toBe(false);
});

test('asSignature accepts a signature from another copy of the package', async () => {
  const path = '../../src/canvas/signature.ts?copy';
  const theirs = (await import(path)) as { readonly Signature: typeof Signature };
  const parts = { task: 'add', args: [1, 2], kwargs: {}, options: { queue: 'q' } };
  const given = new theirs.Signature(parts);
  expect(given).not.toBeInstanceOf(Signature);
  const read = asSignature(given);
  expect(read).toBeInstanceOf(Signature);
  expect(read.toJSON()).toEqual(new Signature(parts).toJSON());
  const both = new Group([asSignature(given)]);
  expect(asSignature({ ...both.toJSON(), kwargs: { tasks: [given] } }).toJSON()).toEqual(both.toJSON());
});

test('a signature from another copy of the package keeps its app', async () => {
  const path = '../../src/canvas/signature.ts?copy';
  const theirs = (await import(path)) as { readonly Signature: typeof Signature };
  const app = { canvas: {} } as CanvasApp;
  const given = new theirs.Signature({ task: 'add', args: [1, 2], kwargs: {}, options: {} }, app);
  expect(asSignature(given).app).toBe(app);
  expect(chain([asSignature(new Group([given])), asSignature(given)]).app).toBe(app);
});

test('a typed value from another copy of the package keeps its type and precision', async () => {
  const path = '../../src/protocol/values/typed-values.ts?copy';
  const theirs = (await import(path)) as typeof values;
  const made = ({ DateTime, PlainDate, PlainTime, Decimal, Uuid }: typeof values): object[] => [
    new DateTime('2026-01-02T03:04:05.000006'),
    new PlainDate(2026, 1, 2),
    new PlainTime('03:04:05'),
    new Decimal('1.10'),
    new Uuid('12345678123456781234567812345678'),
  ];
  expect(theirs.Decimal).not.toBe(values.Decimal);
  expect(made(theirs).map(encodeTyped)).toEqual(made(values).map(encodeTyped));
  expect(encodeTyped(new theirs.Decimal('1.10'))).toEqual({ type: 'decimal', value: '1.10' });
  class Own extends values.Decimal {}
  expect([new values.Decimal(1) instanceof Own, new Own(1) instanceof theirs.Decimal]).toEqual([false, true]);
});

test('two copies of the package track their Redis connections together', async () => {
  const path = '../../src/redis/connection/open-links.ts?copy';
  const theirs = (await import(path)) as typeof links;
  expect(theirs.reconnectNow).not.toBe(links.reconnectNow);
  expect(theirs.openLinks).toBe(links.openLinks);
});
