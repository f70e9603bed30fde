/**
 * The subset of the Standard Schema interface, version 1, that tasks use. zod 3.24 and later, valibot and arktype
 * implement it. It is declared here so that the task layer does not depend on a validation library.
 */

export interface StandardSchema<Input = unknown, Output = Input> {
  /** The property through which a schema library exposes its validation function and its types. */
  readonly '~standard': {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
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
