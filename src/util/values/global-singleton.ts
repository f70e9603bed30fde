/**
 * Returns an object that is shared by all copies of celeriac in the process. Several copies exist when, for example,
 * tsx loads a CommonJS app, or a globally installed worker runs tasks that import a local installation.
 */
export function globalSingleton<Shared extends object>(name: string, make: () => Shared): Shared {
  const key = Symbol.for(`celeriac.${name}`);
  const existing = Reflect.get(globalThis, key) as Shared | undefined;
  if (existing !== undefined) return existing;
  const made = make();
  Object.defineProperty(globalThis, key, { value: made });
  return made;
}
