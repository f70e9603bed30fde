/** Declares Standard Schema, so that the task layer depends on no validation library, and reads a schema's fields. */
import { tryOr } from '../../util/values/try-or.ts';

/** The subset of the Standard Schema interface, version 1, that tasks use. zod 3.24 and later, valibot and arktype implement it. */
export interface StandardSchema<Input = unknown, Output = Input> {
  /** The property through which a schema library exposes its validation function and its types. */
  readonly '~standard': {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
    /** The converter of Standard JSON Schema, which not every library has. */
    readonly jsonSchema?: { input(options: never): unknown } | undefined;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

export type SchemaResult<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly SchemaIssue[] };

export interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** The type that producers send, before the schema's defaults and transforms are applied. */
export type SchemaInput<S extends StandardSchema> = NonNullable<S['~standard']['types']>['input'];

/** The type that the handler receives, after the schema's defaults and transforms are applied. */
export type SchemaOutput<S extends StandardSchema> = NonNullable<S['~standard']['types']>['output'];

export function isStandardSchema(value: unknown): value is StandardSchema {
  if (value === null || (typeof value !== 'object' && typeof value !== 'function')) return false;
  const standard: unknown = Reflect.get(value, '~standard');
  return typeof standard === 'object' && standard !== null && typeof Reflect.get(standard, 'validate') === 'function';
}

/**
 * Returns the keys of an object schema in declaration order, or null if the schema does not expose them. They name the
 * positional arguments. zod stores them in `shape`, and valibot in `entries`.
 */
export function schemaKeys(schema: StandardSchema): readonly string[] | null {
  for (const property of ['shape', 'entries']) {
    const shape: unknown = Reflect.get(schema, property);
    if (typeof shape === 'object' && shape !== null) return Object.keys(shape);
  }
  // zod's `.readonly()`, `.optional()` and `.default()` wrap an object. So does `.catch()`, but it accepts any input, so
  // the whole input from a chain would pass for the first field.
  const wrapper = Reflect.get(schema, '_def') as { innerType?: unknown; catchValue?: unknown } | undefined;
  return isStandardSchema(wrapper?.innerType) && wrapper.catchValue === undefined
    ? schemaKeys(wrapper.innerType)
    : null;
}

/** The parts of a JSON Schema that tell the fields of an object. */
interface JsonSchema {
  readonly type?: string | readonly string[];
  readonly properties?: object;
  readonly $ref?: string;
  readonly $defs?: Readonly<Record<string, JsonSchema>>;
  readonly anyOf?: readonly JsonSchema[];
  readonly oneOf?: readonly JsonSchema[];
  readonly allOf?: readonly JsonSchema[];
}

/** By default, zod, ArkType and valibot each throw for a field that JSON Schema cannot describe, such as a Date. */
const LENIENT = { unrepresentable: 'any', fallback: ({ base }: { base: unknown }) => base, errorMode: 'ignore' };

/**
 * Returns the fields of all objects that a schema accepts, in no dependable order. The name '' stands for any field, as in
 * a record. Returns null if the schema gives no JSON Schema.
 */
export function inputFields(schema: StandardSchema): readonly string[] | null {
  const options = { target: 'draft-2020-12', libraryOptions: LENIENT } as never;
  // The standard lets a converter throw.
  const root = tryOr(() => schema['~standard'].jsonSchema?.input(options) as JsonSchema | undefined, undefined);
  if (root === undefined) return null;
  const fields = new Set<string>();
  // The loop also visits the parts that it adds to the set.
  const parts = new Set([root]);
  for (const { type = 'object', properties, $ref, anyOf = [], oneOf = [], allOf = [] } of parts) {
    const target = $ref === undefined ? [] : [$ref === '#' ? root : (root.$defs?.[$ref.replace('#/$defs/', '')] ?? {})];
    const inner = [...anyOf, ...oneOf, ...allOf, ...target];
    for (const part of inner) parts.add(part);
    if (properties !== undefined) for (const name of Object.keys(properties)) fields.add(name);
    else if (inner.length === 0 && type.includes('object')) fields.add('');
  }
  return [...fields];
}
