/** Builds request bodies from JSON that the user typed. */

/**
 * Returns the JSON text of an object with the `plain` values and the `typed` ones. Typed text is inserted verbatim,
 * because a round trip through `JSON.parse` would round large integers. Empty inputs are left out.
 */
export function jsonBody(plain: object, typed: Readonly<Record<string, string | undefined>>): string {
  const members = Object.entries(typed).flatMap(([name, text = '']) => {
    if (text.trim() === '') return [];
    try {
      JSON.parse(text);
    } catch {
      throw new Error(`Nothing was sent: ${name} is not JSON. Put text and names in double quotes.`);
    }
    return `"${name}":${text}`;
  });
  return `{${[JSON.stringify(plain).slice(1, -1), ...members].filter(Boolean).join(',')}}`;
}
