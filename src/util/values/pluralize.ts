/** Returns a count with its noun in the singular or plural, such as `1 message` or `2 messages`. */
export function pluralize(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}
