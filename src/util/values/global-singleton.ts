/**
 * What all copies of the package in a process share: a worker installed globally runs tasks that import a local one.
 *
 * @param name - of what is shared; its form must stay the same over releases
 */
export function oneForAllCopies<Shared extends object>(name: string, make: () => Shared): Shared {
  const place = Symbol.for(`celeriac.${name}`);
  const existing = Reflect.get(globalThis, place) as Shared | undefined;
  if (existing !== undefined) return existing;
  const made = make();
  Object.defineProperty(globalThis, place, { value: made });
  return made;
}
