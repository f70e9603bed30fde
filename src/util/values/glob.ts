/**
 * Converts a glob pattern (`*`, `?`, `[seq]`, `[!seq]`) to a regular expression that matches the whole string, like
 * Python's fnmatch.
 */
export function globToRegExp(pattern: string): RegExp {
  let source = '';
  for (let i = 0; i < pattern.length; i += 1) {
    const c = pattern.charAt(i);
    if (c === '*') source += '[^]*';
    else if (c === '?') source += '[^]';
    else if (c === '[') {
      const close = pattern.indexOf(']', i + (pattern.charAt(i + 1) === '!' ? 3 : 2));
      if (close === -1) source += '\\[';
      else {
        source += classOf(pattern.slice(i + 1, close));
        i = close;
      }
    } else source += c.replace(/[\\^$.*+?()[\]{}|]/, '\\$&');
  }
  return new RegExp(`^${source}$`);
}

/**
 * Converts the content of a glob's brackets to a character class. A reversed range such as `z-a` is dropped, so the
 * class may be empty.
 */
function classOf(body: string): string {
  const isNegated = body.startsWith('!');
  const literal = (character: string): string => character.replace(/[\\\]^-]/, '\\$&');
  const members = body.slice(isNegated ? 1 : 0).replace(/([^])-([^])|[^]/g, (one, from?: string, to?: string) => {
    if (from === undefined || to === undefined) return literal(one);
    return from > to ? '' : `${literal(from)}-${literal(to)}`;
  });
  return `[${isNegated ? '^' : ''}${members}]`;
}

/** Escapes a string for use as a literal in a Redis glob pattern. */
export function escapeGlob(text: string): string {
  return text.replace(/[\\*?[\]^]/g, '\\$&');
}
