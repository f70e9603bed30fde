import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { ConfigError, ValidationError } from '../../../../src/errors.ts';
import { type Kwargs } from '../../../../src/tasks/arguments/binding.ts';
import { compileSchema } from '../../../../src/tasks/arguments/schema.ts';
import { type StandardSchema } from '../../../../src/tasks/arguments/standard-schema.ts';
import { createRequest } from '../../../../src/tasks/outcome/request.ts';

const profile = z.object({
  version_id: z.string(),
  attributes: z.array(z.object({ id: z.string() })),
  resume_from: z.unknown().optional(),
  limit: z.number().default(10),
});
const check = compileSchema('app.generate_rules', 'generate_rules', profile);
const chained = createRequest({ id: 'second', task: 't', parentId: 'first' });
const good = { version_id: 'v1', attributes: [{ id: 'a' }] };

describe('a schema builds one input object from the arguments', () => {
  test.each<[how: string, args: unknown[], kwargs: Kwargs]>([
    ['by keyword', [], good],
    ['by position, in the order of the keys', ['v1', [{ id: 'a' }]], {}],
    ['by both', ['v1'], { attributes: [{ id: 'a' }] }],
    ['as one object', [good], {}],
  ])('%s', (_how, args, kwargs) => {
    expect(check(args, kwargs)).toEqual({ ...good, limit: 10 });
  });

  test('with snake_case keywords mapped to camelCase keys', () => {
    const camel = compileSchema('t', 't', z.object({ versionId: z.string(), dryRun: z.boolean().default(false) }));
    const expected = { versionId: 'v1', dryRun: true };
    expect(camel([], { version_id: 'v1', dry_run: true })).toEqual(expected);
    expect(camel([{ version_id: 'v1', dry_run: true }], {}, chained)).toEqual(expected);
    expect(() => camel(['v1'], { version_id: 'v2' })).toThrow("got multiple values for argument 'version_id'");
    const both = compileSchema('t', 't', z.object({ aB: z.number().optional(), a_b: z.number() }));
    expect(both([], { a_b: 1 })).toEqual({ a_b: 1 });
  });

  test('treating a single object as the first argument if it is valid as such', () => {
    const options = compileSchema('t', 't', z.object({ options: z.object({}).loose(), x: z.number().optional() }));
    expect(options([{ options: 1 }], {})).toEqual({ options: { options: 1 } });
  });

  test('using the names in params if the schema does not expose its keys', () => {
    const union = z.union([z.object({ x: z.number() }), z.object({ y: z.number() })]);
    const bind = compileSchema('t', 't', union, { params: ['x', 'y'] });
    expect([bind([1], {}), bind([], { y: 1 })]).toEqual([{ x: 1 }, { y: 1 }]);
    const { version, vendor, validate } = union['~standard'];
    expect(() => compileSchema('t', 't', { '~standard': { version, vendor, validate } })).toThrow(
      /does not list its fields.* option params/u,
    );
    expect(compileSchema('t', 't', z.record(z.string(), z.number()), { params: [] })([{ y: 1 }], {})).toEqual({ y: 1 });
  });

  test('using the keys of a wrapped object, unless the wrapper accepts any input', () => {
    const object = z.object({ to: z.string(), dryRun: z.boolean() });
    const fallback = { to: '', dryRun: false };
    for (const wrapped of [object.readonly(), object.optional(), object.default(fallback).readonly()])
      expect(compileSchema('t', 't', wrapped)(['a'], { dry_run: true })).toEqual({ to: 'a', dryRun: true });
    const caught = compileSchema('t', 't', object.catch(fallback));
    expect(caught([{ to: 'a', dry_run: true }], {})).toEqual({ to: 'a', dryRun: true });
  });

  const mail = z.object({ to: z.string(), dryRun: z.boolean(), at: z.date().optional() });
  const tree = z.object({
    get parent() {
      return tree.optional();
    },
    name: z.string(),
  });

  test.each([
    ['a union', z.union([tree, mail]).nullable()],
    ['an intersection', mail.and(z.object({}))],
    ['a reference', z.lazy(() => mail.meta({ id: 'mail' }))],
    ['a preprocessed object', z.preprocess((input) => input, mail)],
  ])('taking the fields of %s from its JSON Schema, without guessing their order', (_, schema) => {
    const bind = compileSchema('t', 't', schema);
    const input = { to: 'a', dry_run: true };
    for (const bound of [bind([], input), bind([input], {})]) expect(bound).toEqual({ to: 'a', dryRun: true });
    expect(() => bind(['a', true], {})).toThrow(/takes 0 positional .* option params/u);
  });

  test('using the order of a transformed object', () => {
    const schema = mail.transform(({ to, dryRun }) => `${to} ${dryRun}`);
    expect(compileSchema('t', 't', schema)(['a'], { dry_run: true })).toBe('a true');
  });

  test('leaving the keys of a record as they are', () => {
    expect(compileSchema('t', 't', z.record(z.string(), z.number()))([], { a_b: 1 })).toEqual({ a_b: 1 });
  });

  test('and applies its transforms', () => {
    const doubled = compileSchema('t', 't', z.object({ x: z.coerce.number().transform((x) => x * 2) }));
    expect(doubled(['21'], {})).toEqual({ x: 42 });
  });
});

describe('one positional object', () => {
  const isAdmin = z.boolean().default(false);
  const signup = z.object({ name: z.string(), isAdmin });
  const update = z.object({ profile: z.object({ bio: z.string().optional() }), isAdmin });
  const request = (fields: object) => createRequest({ id: 'own', task: 't', ...fields });

  describe.each<[string, z.ZodType, object]>([
    ['text', signup, { name: 'ada' }],
    ['an object of optional fields', update, { profile: {} }],
    ['part of an async schema', update.refine(async () => true), { profile: {} }],
  ])('whose first field is %s', (_name, schema, first) => {
    const bind = async (fields: object, options = {}) =>
      compileSchema('t', 't', schema, options)([{ ...first, is_admin: true }], {}, request(fields));

    test.each([{}, { parentId: 'own', retries: 1 }])('sets no other field in a message with %j', async (fields) => {
      await expect(bind(fields)).rejects.toThrow(/would set isAdmin besides .* as keywords, or .* wholeInput/u);
    });

    test.each([
      { parentId: 'other' },
      { calledDirectly: true },
      { isEager: true },
      { headers: { celeriac_resumes: ['paused'] } },
      { headers: { celeriac_call: 'suspended' } },
    ])('is the whole input with %j', async (fields) => {
      expect(await bind(fields)).toEqual({ ...first, isAdmin: true });
    });

    test('is the whole input if the task says so, or if it has only that field', async () => {
      expect(await bind({}, { wholeInput: true })).toEqual({ ...first, isAdmin: true });
      expect(await compileSchema('t', 't', schema)([first], {})).toEqual({ ...first, isAdmin: false });
    });
  });

  test('is the first field if the task says so, even after another task', () => {
    const bind = (schema: z.ZodType, given: object) =>
      compileSchema('t', 't', schema, { wholeInput: false })([given], {}, chained);
    expect(bind(update, { profile: {}, isAdmin: true })).toEqual({ profile: {}, isAdmin: false });
    expect(() => bind(signup, { name: 'ada', isAdmin: true })).toThrow('name: Invalid input');
  });

  test('is not taken by a loose first field if the task wants the whole input', () => {
    const search = z.object({ filter: z.record(z.string(), z.unknown()), limit: z.number().default(10) });
    const input = { filter: { page: 1 }, limit: 20 };
    expect(compileSchema('t', 't', search, { wholeInput: true })([input], {})).toEqual(input);
  });
});

describe('an asynchronous schema', () => {
  const asynchronous: StandardSchema<unknown, unknown> = {
    '~standard': {
      version: 1,
      vendor: 'test',
      validate: async (value) =>
        (value as { x?: unknown }).x === 1 ? { value: 'checked' } : { issues: [{ message: 'no', path: ['x'] }] },
    },
  };
  const bind = compileSchema('t', 't', asynchronous, { params: ['x'] });

  test('resolves with the validated value', async () => {
    await expect(bind([1], {})).resolves.toBe('checked');
    await expect(bind([{ x: 1 }], {})).resolves.toBe('checked');
  });

  test('rejects with a ValidationError for invalid input', async () => {
    await expect(bind([2], {})).rejects.toThrow(new ValidationError('1 validation error for t\nx: no', []));
  });

  test('accepts or rejects input according to an async zod refinement', async () => {
    const refined = z.object({ x: z.number().refine(async (x) => x > 0, 'must be positive') });
    await expect(compileSchema('t', 't', refined)([1], {})).resolves.toEqual({ x: 1 });
    await expect(compileSchema('t', 't', refined)([-1], {})).rejects.toThrow('x: must be positive');
  });
});

describe('a schema throws ValidationError', () => {
  const failure = (args: unknown[], kwargs: Kwargs, bind = check): ValidationError => {
    try {
      bind(args, kwargs);
    } catch (error) {
      if (error instanceof ValidationError) return error;
      throw error;
    }
    throw new Error('it did not refuse');
  };

  test('for invalid arguments, and lists every invalid path', () => {
    const error = failure([], { version_id: 5, attributes: [{ id: 'a' }, { id: 1 }] });
    expect(error.issues).toEqual([
      { path: 'version_id', message: 'Invalid input: expected string, received number' },
      { path: 'attributes.1.id', message: 'Invalid input: expected string, received number' },
    ]);
    expect(error.message).toBe(
      '2 validation errors for generate_rules\n' +
        'version_id: Invalid input: expected string, received number\n' +
        'attributes.1.id: Invalid input: expected string, received number',
    );
    expect(error.excArgs).toEqual([error.message]);
  });

  test('for a single invalid input object, with paths relative to that object', () => {
    expect(failure([{ version_id: 5, attributes: [] }], {}).issues.map(({ path }) => path)).toEqual(['version_id']);
  });

  test('for an object that has only unknown keys', () => {
    const lax = compileSchema('t', 't', z.object({ a: z.string().optional() }));
    expect(failure([{ b: 1 }], {}, lax).issues).toEqual([
      { path: 'a', message: 'Invalid input: expected string, received object' },
    ]);
  });

  test('for unknown keywords if the schema is strict', () => {
    const strict = compileSchema('t', 't', z.strictObject({ x: z.number() }));
    expect(failure([1], { y: 1 }, strict).issues).toEqual([{ path: '', message: 'Unrecognized key: "y"' }]);
  });

  test('for thousands of invalid rows, and lists only fifty', () => {
    const rows = compileSchema('t', 't', z.object({ rows: z.array(z.number()) }));
    const error = failure([Array.from({ length: 5000 }, () => 'x')], {}, rows);
    expect(error.issues).toHaveLength(50);
    expect(error.message).toMatch(/^5000 validation errors for t\n/u);
    expect(error.message).toMatch(/\n\.\.\. and 4950 more$/u);
  });
});

describe("a schema throws TypeError with Python's message", () => {
  test.each<[args: unknown[], kwargs: string, message: string]>([
    [['v', [], 1, 2, 3], '{}', 'takes from 0 to 4 positional arguments but 5 were given'],
    [['v'], '{"version_id": "w"}', "got multiple values for argument 'version_id'"],
    [['v'], '{"__proto__": {"x": 1}}', "got an unexpected keyword argument '__proto__'"],
  ])('for args %j and kwargs %s', (args, kwargs, message) => {
    expect(() => check(args, JSON.parse(kwargs) as Kwargs)).toThrow(new TypeError(`generate_rules() ${message}`));
  });
});

test.each([{}, 5, () => 0, { '~standard': {} }])('compileSchema rejects %p as a schema', (value) => {
  expect(() => compileSchema('tasks.t', 't', value)).toThrow(ConfigError);
});
