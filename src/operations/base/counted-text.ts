/** Builds sentences that say where their numbers are, so that the console can link them whatever the wording. */

// prettier-ignore
export const COUNTED_KINDS = [
  'ahead', 'searched', 'searched-dead-letters', 'running', 'reserved', 'finished-parts', 'parts', 'tasks',
] as const;

/** A number in a sentence, and what it counts. */
export interface CountedPhrase {
  /** The subject, such as the messages `ahead` of a task, a limit's `running` tasks, or a chord's `parts`. */
  readonly kind: (typeof COUNTED_KINDS)[number];
  /** The number with the words that belong to it. */
  readonly text: string;
  /** The index of `text` in the sentence, in UTF-16 code units. */
  readonly at: number;
  /** The length of the list that the number refers to. */
  readonly count: number;
  /** For `tasks`, their ids. For parts, the id of their group. For `searched`, the queue if there is one. */
  readonly of: readonly string[];
}

export interface CountedText {
  readonly text: string;
  readonly counts: readonly CountedPhrase[];
}

export type Text = string | CountedText;

export function counted(kind: CountedPhrase['kind'], text: string, count: number, of: readonly string[] = []): Text {
  return { text, counts: [{ kind, text, at: 0, count, of }] };
}

export function joined(parts: readonly Text[], separator = ''): CountedText {
  const all = { text: '', counts: [] as CountedPhrase[] };
  for (const [index, part] of parts.entries()) {
    const { text, counts } = typeof part === 'string' ? { text: part, counts: [] } : part;
    if (index > 0) all.text += separator;
    all.counts.push(...counts.map((each) => ({ ...each, at: each.at + all.text.length })));
    all.text += text;
  }
  return all;
}

/** A template tag that keeps the counts of its values. */
export function say(literals: TemplateStringsArray, ...values: Text[]): CountedText {
  return joined(literals.flatMap((literal, at) => [literal, values[at] ?? '']));
}

/** Returns a chord's progress, such as `2 of 3 parts`. */
export function chordProgress(groupId: string, finished: number, size: number): Text {
  return say`${counted('finished-parts', `${finished}`, finished, [groupId])} of ${counted('parts', `${size} parts`, size, [groupId])}`;
}
