/** Returns a copy without the undefined properties, so that spreading it over defaults does not overwrite them. */
export function definedOnly<T extends object>(options: T): Defined<T> {
  if (!Object.values(options).includes(undefined)) return { ...options };
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined)) as Defined<T>;
}

type Defined<T> = { [Name in keyof T]?: Exclude<T[Name], undefined> };
