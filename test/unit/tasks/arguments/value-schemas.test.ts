import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { DateTime, Decimal } from '../../../../src/protocol/values/typed-values.ts';
import { valueSchemas } from '../../../../src/tasks/arguments/value-schemas.ts';

test.each([
  ['dateTime', new DateTime('2026-01-02T03:04:05+05:30'), '2026-01-02T03:04:05+05:30'],
  ['decimal', new Decimal('1.10'), '1.10'],
] as const)('valueSchemas.%s parses both an instance and its string form', (name, value, text) => {
  const schema = z.object({ value: valueSchemas[name] });
  expect(schema.parse({ value }).value).toBe(value);
  const read = schema.parse({ value: text }).value;
  expect(read).toBeInstanceOf(value.constructor);
  expect(JSON.stringify(read)).toBe(JSON.stringify(value));
  for (const wrong of ['nonsense', 1, null, {}]) expect(schema.safeParse({ value: wrong }).success).toBe(false);
});

test('valueSchemas.decimal explains why a value is invalid', () => {
  const why = (value?: unknown): string | undefined =>
    z.object({ value: valueSchemas.decimal }).safeParse({ value }).error?.issues[0]?.message;
  expect(why('abc')).toBe('"abc" is not a decimal number');
  expect(why(1)).toBe('expected Decimal, or its string form, received number');
  expect(why()).toBe('expected Decimal, or its string form, received undefined');
});

test('valueSchemas.integer accepts integers of any size', () => {
  for (const value of [42, 2n ** 63n]) expect(valueSchemas.integer.parse(value)).toBe(value);
  expect(valueSchemas.integer.safeParse(1.5).success).toBe(false);
});
