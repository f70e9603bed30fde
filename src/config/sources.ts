/** Remembers how `app.configFromObject` loaded an object of settings, for the messages about them. */

interface Source {
  /** The file path or package name that the settings were loaded from. Undefined if they were passed as an object. */
  readonly name: string | undefined;
  /** Non-fatal problems found while loading. */
  readonly warnings: readonly string[];
  /** True if the settings were loaded with the `namespace` option. */
  readonly hasNamespace: boolean;
}

const sources = new WeakMap<object, Source>();

export function recordSource(settings: object, source: Source): void {
  sources.set(settings, source);
}

export function sourceOf(settings: unknown): Source | undefined {
  return typeof settings === 'object' && settings !== null ? sources.get(settings) : undefined;
}
