/** Truncates a string to `maxLength` UTF-16 code units, or to one less if that would split a surrogate pair. */
export function cutText(text: string, maxLength: number): string {
  const isSplit = text.length > maxLength && /[\ud800-\udbff]/u.test(text.charAt(maxLength - 1));
  return text.slice(0, isSplit ? maxLength - 1 : maxLength);
}
