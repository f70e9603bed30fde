/** The definition of a single setting, which is one row in the settings table. */

import { nullable, type Kind, type Options } from './kinds.ts';

/**
 * The value type of each option in a dict setting, by option name. Null means that the option is not validated, because
 * celeriac does not read it or it can have several types.
 */
export type OptionKinds = Readonly<Record<string, Kind<unknown> | null>>;

export interface Row<T> {
  readonly kind: Kind<T>;
  readonly default: T;
  /** A short description, shown in docs/settings.md. */
  readonly doc: string;
  readonly unit?: string;
  /** The name of the environment variable. Derived from the setting's name if omitted. */
  readonly env?: string;
  /** The command-line option that sets this setting. */
  readonly flag?: string;
  /** The known options of a dict setting. Other options have no effect and produce a warning. */
  readonly options?: OptionKinds;
  /** True if the setting is accepted, validated and shown, but has no effect with Redis or Node.js. */
  readonly isInert?: true;
}

type Extras = Pick<Row<unknown>, 'unit' | 'env' | 'flag' | 'options' | 'isInert'>;

export function row<T>(kind: Kind<T>, value: NoInfer<T>, doc: string, extras: Extras = {}): Row<T> {
  return { kind, default: value, doc, ...extras };
}

/** Defines a setting that may be null, and is by default. */
export function optional<T>(kind: Kind<T>, doc: string, extras?: Extras): Row<T | null> {
  return row(nullable(kind), null, doc, extras);
}

export const BYTES = { unit: 'bytes' } as const;
export const SECONDS = { unit: 'seconds' } as const;
export const INERT = { isInert: true } as const;
export const INERT_SECONDS = { ...SECONDS, ...INERT } as const;
export const EMPTY_DICT: Options = {};
