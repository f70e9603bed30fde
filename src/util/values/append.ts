/** Adds items to the end of a list. `list.push(...items)` overflows the stack at about 120,000 items. */
export function append<T>(list: T[], items: Iterable<T>): void {
  for (const item of items) list.push(item);
}
