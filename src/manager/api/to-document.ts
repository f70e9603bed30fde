/**
 * Derives from the schema of a response both what its handler must return, and the conversion of that to JSON.
 *
 * The field `task_id` is read from the property `taskId`, and a property that the schema does not name is left out.
 * Records, loose objects and unknown values hold users' data, so they are passed on as they are.
 */
import { z } from 'zod';
import { isObjectNotArray } from '../../util/values/objects.ts';

/** How a field is read, if not simply from the property of its name. */
export interface Reading {
  readonly property?: string;
  readonly fallback?: unknown;
  readonly isTime?: true;
}

/** A schema that is made from another with `describe` inherits its entry. */
const readings = z.registry<Reading>();

declare const READING: unique symbol;

/** The entry in `readings`, for the compiler. */
export interface Read<Entry extends Reading> {
  readonly [READING]: Entry;
}

function withReading<Schema extends z.ZodType, const Entry extends Reading>(schema: Schema, entry: Entry) {
  const copy = schema.clone();
  readings.add<z.ZodType>(copy, entry);
  return copy as Schema & Read<Entry>;
}

/** A field that is read from a property with another name. */
export const from = <const Property extends string, Schema extends z.ZodType>(property: Property, schema: Schema) =>
  withReading(schema, { property });

/** A field that has this value if its property is absent. */
export const orElse = <Schema extends z.ZodType>(fallback: z.output<Schema>, schema: Schema) =>
  withReading(schema, { fallback: fallback as unknown });

/** A time in ISO 8601, which is read from a `Date` or from Unix milliseconds. */
export const time = withReading(z.string(), { isTime: true });

/** The value from which the document of this schema is made. */
export type Source<Schema> =
  Schema extends Read<{ isTime: true }>
    ? Date | number
    : Schema extends z.ZodOptional<infer Inner>
      ? Source<Inner> | undefined
      : Schema extends z.ZodNullable<infer Inner>
        ? Source<Inner> | null
        : Schema extends z.ZodArray<infer Item>
          ? readonly Source<Item>[]
          : Schema extends z.ZodDiscriminatedUnion<infer Options>
            ? Source<Options[number]>
            : Schema extends z.ZodObject<infer Shape>
              ? string extends keyof z.output<Schema>
                ? Immutable<z.output<Schema>>
                : Properties<Shape>
              : Immutable<z.output<Schema>>;

type Properties<Shape> = {
  readonly [Name in keyof Shape as Shape[Name] extends MayBeAbsent ? never : PropertyOf<Shape, Name>]: Source<
    Shape[Name]
  >;
} & {
  readonly [Name in keyof Shape as Shape[Name] extends MayBeAbsent ? PropertyOf<Shape, Name> : never]?:
    | Source<Shape[Name]>
    | undefined;
};

type MayBeAbsent = z.ZodOptional | Read<{ fallback: unknown }>;
type PropertyOf<Shape, Name extends keyof Shape> =
  Shape[Name] extends Read<{ property: infer Property extends string }> ? Property : CamelCase<Name>;
type CamelCase<Name> = Name extends `${infer Head}_${infer Rest}`
  ? `${Head}${Capitalize<CamelCase<Rest>>}`
  : Name & string;
type Immutable<T> = T extends object ? { readonly [Key in keyof T]: Immutable<T[Key]> } : T;

/** Makes the document that the schema describes. It validates nothing, so that odd stored data can still be shown. */
export function toDocument<Schema extends z.ZodType>(schema: Schema, source: Source<Schema>): z.output<Schema> {
  return converterOf(schema)(source) as z.output<Schema>;
}

type Converter = (value: unknown) => unknown;

/** Reading a schema takes longer than converting a value, and a list has up to 1,000 of them. */
const converters = new WeakMap<z.core.$ZodType, Converter>();

function converterOf(schema: z.core.$ZodType): Converter {
  // The console's type check reads this file, and its `lib` for browsers has no `getOrInsertComputed`.
  const converter = converters.get(schema) ?? compile(schema);
  converters.set(schema, converter);
  return converter;
}

function compile(schema: z.core.$ZodType): Converter {
  if (readings.get(schema)?.isTime) return (value) => new Date(value as Date | number).toISOString();
  if (schema instanceof z.ZodOptional || schema instanceof z.ZodNullable) {
    const inner = converterOf(schema.unwrap());
    return (value) => (value == null ? value : inner(value));
  }
  if (schema instanceof z.ZodArray) {
    const item = converterOf(schema.element);
    return (value) => (Array.isArray(value) ? value.map(item) : value);
  }
  if (schema instanceof z.ZodDiscriminatedUnion) {
    const { discriminator: name } = schema.def;
    const options = schema.options as z.ZodObject[];
    return (value) => {
      const option = options.find(
        ({ shape }) => z.safeParse(shape[name], (value as Record<string, unknown>)[name]).success,
      );
      return option === undefined ? value : converterOf(option)(value);
    };
  }
  return schema instanceof z.ZodObject && schema.def.catchall === undefined ? compileObject(schema) : (value) => value;
}

function compileObject({ shape }: z.ZodObject): Converter {
  const fields = Object.entries<z.ZodType>(shape).map(([name, schema]) => {
    const { property = camelCase(name), fallback } = readings.get(schema) ?? {};
    return { name, property, fallback, convert: converterOf(schema) };
  });
  return (source) => {
    if (!isObjectNotArray(source)) return source;
    const document: Record<string, unknown> = {};
    for (const { name, property, fallback, convert } of fields) {
      const value = source[property] === undefined ? fallback : source[property];
      if (value !== undefined) document[name] = convert(value);
    }
    return document;
  };
}

const camelCase = (name: string): string => name.replace(/_(.)/gu, (_, letter: string) => letter.toUpperCase());
