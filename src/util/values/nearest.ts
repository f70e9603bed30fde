/** Finds the known name closest to a mistyped one, for "Did you mean ...?" hints. */

/** Returns the name in `known` with the smallest edit distance, or null if none is close enough to be a likely typo. */
export function nearestName(name: string, known: Iterable<string>): string | null {
  let best: string | null = null;
  let bestDistance = Math.max(2, Math.floor(name.length / 3)) + 1;
  for (const candidate of known) {
    if (Math.abs(candidate.length - name.length) >= bestDistance) continue;
    const distance = editDistance(name, candidate);
    if (distance < bestDistance) {
      best = candidate;
      bestDistance = distance;
    }
  }
  return best;
}

/**
 * Like {@link nearestName}, but also matches a name that has extra or missing words: `cacheResult` suggests `cache`,
 * and `retries` suggests `maxRetries`. Such a match is used only if exactly one option fits best.
 */
export function nearestOption(name: string, known: readonly string[]): string | null {
  const given = wordsOf(name);
  const contains = (all: readonly string[], part: readonly string[]): boolean =>
    part.every((word) => all.includes(word));
  const only = (names: readonly string[]): string | undefined => (names.length === 1 ? names[0] : undefined);
  const shorter = known.filter((option) => contains(given, wordsOf(option)));
  const mostWords = Math.max(...shorter.map((option) => wordsOf(option).length));
  return (
    (isTypoOf(name, known) ? nearestName(name, known) : null) ??
    only(known.filter((option) => stemsOf(option) === stemsOf(name))) ??
    only(shorter.filter((option) => wordsOf(option).length === mostWords)) ??
    only(known.filter((option) => contains(wordsOf(option), given))) ??
    nearestName(name, known)
  );
}

function wordsOf(name: string): string[] {
  return name.split(/_|(?=[A-Z])/u).map((word) => word.toLowerCase());
}

/** Returns the sorted singular words of a name, which are equal for `maxRetry`, `retriesMax` and `maxRetries`. */
function stemsOf(name: string): string {
  return wordsOf(name)
    .map((word) => word.replace(/ies$/u, 'y').replace(/s$/u, ''))
    .toSorted()
    .join(' ');
}

/** Returns true if `name` is within two edits of a known name. */
export function isTypoOf(name: string, known: readonly string[]): boolean {
  return known.some((candidate) => Math.abs(candidate.length - name.length) <= 2 && editDistance(name, candidate) <= 2);
}

/** Returns the Levenshtein distance: the number of insertions, deletions and substitutions that turn `a` into `b`. */
export function editDistance(a: string, b: string): number {
  let previous = Array.from({ length: b.length + 1 }, (_, column) => column);
  for (let row = 1; row <= a.length; row++) {
    const current = [row];
    for (let column = 1; column <= b.length; column++) {
      const substituted = (previous[column - 1] ?? 0) + (a[row - 1] === b[column - 1] ? 0 : 1);
      current[column] = Math.min((previous[column] ?? 0) + 1, (current[column - 1] ?? 0) + 1, substituted);
    }
    previous = current;
  }
  return previous[b.length] ?? a.length;
}
