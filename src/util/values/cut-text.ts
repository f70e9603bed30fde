/** Truncates a string to `maxLength` UTF-16 code units, or to one less if that would split a surrogate pair. */
export function cutText(text: string, most: number): string {
  const isSplit = text.length > most && /[\ud800-\udbff]/u.test(text.charAt(most - 1));
  return text.slice(0, isSplit ? most - 1 : most);
}
