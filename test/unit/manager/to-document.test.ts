import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { from, orElse, time, toDocument } from '../../../src/manager/api/to-document.ts';

test('a field is read from its camelCase property at any depth, and other properties are left out', () => {
  const schema = z.object({ job_id: z.string(), last_steps: z.array(z.object({ task_id: z.string() })).nullable() });
  const job = { jobId: 'j', isLost: true, lastSteps: [{ taskId: 't', secret: 's' }] };
  expect(toDocument(schema, job)).toStrictEqual({ job_id: 'j', last_steps: [{ task_id: 't' }] });
});

test("users' data keeps its keys, its long integers and its dates", () => {
  const schema = z.object({
    result: z.unknown(),
    metadata: z.record(z.string(), z.unknown()),
    line: z.looseObject({ message: z.string() }),
  });
  const data = { message: 'm', userId: 2n ** 64n, snake_case: { dueAt: new Date(0) } };
  const source = { result: data, metadata: data, line: data };
  expect(toDocument(schema, source)).toStrictEqual(source);
});

test('null stays null, and an absent property is left out unless its field has a default', () => {
  const schema = z.object({
    eta: time.nullable(),
    until: time.optional(),
    queue: orElse(null, z.string().nullable()),
    retries: orElse(3, z.int()),
  });
  expect(toDocument(schema, { eta: null, until: undefined })).toStrictEqual({ eta: null, queue: null, retries: 3 });
  expect(toDocument(schema, { eta: null, queue: '', retries: 0 })).toStrictEqual({ eta: null, queue: '', retries: 0 });
});

test('another name combines with a time, a default and a description, and does not change the schema that it is given', () => {
  const schema = z.object({
    since: from('sinceMs', time).describe('In milliseconds'),
    eta: time,
    omitted: from('isOmitted', orElse(false, z.boolean())),
  });
  expect(toDocument(schema, { sinceMs: 0, eta: new Date(1500) })).toStrictEqual({
    since: '1970-01-01T00:00:00.000Z',
    eta: '1970-01-01T00:00:01.500Z',
    omitted: false,
  });
  expect(toDocument(schema, { sinceMs: 0, eta: 0, isOmitted: true }).omitted).toBe(true);
});

test('each case of a union has its own fields', () => {
  const schema = z.discriminatedUnion('kind', [
    z.object({ kind: z.enum(['slot', 'consumer']), is_unconfirmed: z.literal(true).optional() }),
    z.object({ kind: z.literal('time'), until: time }),
  ]);
  expect(toDocument(schema, { kind: 'slot', isUnconfirmed: true })).toEqual({ kind: 'slot', is_unconfirmed: true });
  expect(toDocument(schema, { kind: 'time', until: 0 })).toEqual({ kind: 'time', until: '1970-01-01T00:00:00.000Z' });
});

test('a value that does not fit the schema is a compile error, and is passed on if it comes from stored data', () => {
  const schema = z.object({ task_id: z.string(), steps: z.array(z.object({ name: z.string() })) });
  // @ts-expect-error The property has the name of the field.
  expect(toDocument(schema, { task_id: 't', steps: [] })).toEqual({ steps: [] });
  // @ts-expect-error The field is not nullable.
  expect(toDocument(schema, { taskId: null, steps: [] })).toEqual({ task_id: null, steps: [] });
  // @ts-expect-error A step is an object.
  expect(toDocument(schema, { taskId: 't', steps: [7] })).toEqual({ task_id: 't', steps: [7] });
});
