/** Matches worker node names against patterns. Counterpart: kombu/matcher.py, 5.6. */
import { globToRegExp } from './glob.ts';

/**
 * Returns true if the node name matches the pattern.
 *
 * @param matcher - `glob` (the default if null), or `pcre` for a regular expression that is anchored only at the start
 * @throws SyntaxError if the regular expression is invalid; TypeError if the matcher is unknown.
 */
export function matchesNode(node: string, pattern: string, matcher: string | null): boolean {
  if (matcher === null || matcher === 'glob') return globToRegExp(pattern).test(node);
  if (matcher === 'pcre') return new RegExp(`^(?:${pattern})`).test(node);
  throw new TypeError(`unknown matcher "${matcher}" (known: glob, pcre)`);
}
