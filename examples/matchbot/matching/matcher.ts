/** Finds the name that comes closest to each text. */
export type Matcher = (texts: string[]) => Promise<Found[]>;

export interface Found {
  name: string | null;
  /** From 0 to 1, where 1 is an exact match. */
  score: number;
  by: 'meaning' | 'spelling';
}

export function closest(names: readonly string[], scores: readonly number[], by: Found['by']): Found {
  const score = scores.reduce((one, other) => Math.max(one, other), 0);
  return { name: names[scores.indexOf(score)] ?? null, score, by };
}
