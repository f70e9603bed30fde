/**
 * Returns an object that is shared by all copies of celeriac in the process. Several copies exist when, for example, a
 * globally installed worker runs tasks that import a local installation.
 *
 * @param name - identifies the shared object, whose shape must stay compatible across releases
 */
export function oneForAllCopies<Shared extends object>(name: string, make: () => Shared): Shared {
  const place = Symbol.for(`celeriac.${name}`);
  const existing = Reflect.get(globalThis, place) as Shared | undefined;
  if (existing !== undefined) return existing;
  const made = make();
  Object.defineProperty(globalThis, place, { value: made });
  return made;
}
