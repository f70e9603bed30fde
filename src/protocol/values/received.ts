/** The types in which a Map, a bigint, a URL and a Temporal value arrive. This file has no runtime code. */

/**
 * Lists the types that arrive as they are declared, such as a `Map` in pickle or Python's long ids. Add one under any name:
 * `declare module 'celeriac' { interface RegisteredTypes { id: bigint } }`
 */
// oxlint-disable-next-line typescript/no-empty-interface, typescript/no-empty-object-type -- programs merge their types into it
export interface RegisteredTypes {}

type Primitive = string | number | boolean | null | undefined;
/** These have the shape of a Map, or items that are bigints, but are not converted. */
type Lookalike = URLSearchParams | ArrayBufferView;
// oxlint-disable-next-line typescript/no-redundant-type-constituents -- it is never only until a program adds a type
type Kept = Primitive | Date | Lookalike | ((...args: never[]) => unknown) | RegisteredTypes[keyof RegisteredTypes];
/** Known by its tag, so that no `lib` with Temporal is needed. */
type TemporalValue = { readonly [Symbol.toStringTag]: `Temporal.${string}` };
/** Its fields are not what is sent. An emitter, such as a stream, also has too many to search. */
type Opaque = { toJSON(): unknown } | { emit(...args: never[]): unknown };

/** Describes each part of a value that arrives as another type. A union such as `string | URL` says what arrives. */
export type Changes<Value, Depth extends unknown[] = []> = ChangesOfEach<
  Exclude<Value, (number extends Value ? bigint : never) | (string extends Value ? URL | TemporalValue : never)>,
  [...Depth, 0],
  Value
>;

/** `Depth` ends the search in a recursive type. */
type ChangesOfEach<Value, Depth extends unknown[], Union> = unknown extends Value
  ? never
  : Depth['length'] extends 7
    ? never
    : Value extends Kept
      ? never
      : Value extends bigint
        ? 'A bigint arrives as number | bigint'
        : Value extends readonly (infer Item)[]
          ? Changes<Item, Depth>
          : Value extends ReadonlyMap<unknown, infer Item>
            ? Record<string, Item> extends Union
              ? never
              : 'A Map arrives as a Record'
            : Value extends TemporalValue
              ? `A ${Value[typeof Symbol.toStringTag]} arrives as a string`
              : Value extends URL
                ? 'A URL arrives as a string'
                : Value extends Opaque
                  ? never
                  : Value extends object
                    ? { [Key in keyof Value]-?: Changes<Value[Key], Depth> }[keyof Value]
                    : never;

/**
 * `Yes` if there is no problem, and otherwise `any`. While a type parameter leaves that open, the compiler takes it for
 * `Yes`, because it drops a branch with `any`. So generic code keeps its types.
 */
// oxlint-disable-next-line typescript/no-explicit-any -- see above
type IfNone<Problem, Yes> = [Problem] extends [never] ? Yes : any;

/** Accepts any value if there is no problem, or a type parameter leaves that open. Otherwise it accepts none. */
export type Unless<Problem> = [IfNone<Problem, never>] extends [never] ? unknown : never;

/**
 * A value as it arrives in a message or result: a `Map` as a `Record`, a `bigint` as `number | bigint`, and a `URL` or
 * Temporal value as a `string`. Any other type stays itself.
 */
export type Received<Value> = (Record<'same', Value> & Record<string, Converted<Value>>)[IfNone<
  Changes<Value>,
  'same'
>];

type Converted<Value> = Value extends Kept
  ? Value
  : Value extends bigint
    ? number | bigint
    : Value extends URL | TemporalValue
      ? string
      : Value extends ReadonlyMap<unknown, infer Item>
        ? { [key: string]: Received<Item> }
        : [Changes<Value>] extends [never]
          ? Value
          : { [Key in keyof Value]: Received<Value[Key]> };
