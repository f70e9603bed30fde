/** Collects the values that are worth offering in the filters of the history. */
import type { TaskRecord } from './record.ts';
import { byFrequency } from '../../util/values/frequency.ts';

/** Narrows the values that the history suggests for its filters. */
export interface SuggestionQuery {
  /** A substring to find in the values. Case-insensitive. */
  readonly search?: string | undefined;
  /** Maximum number of values of each kind. @defaultValue 200 */
  readonly limit?: number | undefined;
}

/** Each list is sorted. If there are too many values, it has the most frequent ones. */
export interface Suggestions {
  /** Task names for the filter `name`. */
  readonly names: readonly string[];
  /** Queue names for the filter `queue`. */
  readonly queues: readonly string[];
  /** Node names for the filter `worker`. */
  readonly workers: readonly string[];
  /** True if a list was cut at `limit`. */
  readonly isTruncated: boolean;
}

export function suggestionsOf(
  tasks: readonly TaskRecord[],
  { search = '', limit = 200 }: SuggestionQuery,
): Suggestions {
  const valuesOf = (field: 'name' | 'queue' | 'worker'): string[] =>
    byFrequency(tasks.map((task) => task[field] ?? ''))
      .map(([value]) => value)
      .filter((value) => value !== '' && value.toLowerCase().includes(search.toLowerCase()));
  const [names, queues, workers] = [valuesOf('name'), valuesOf('queue'), valuesOf('worker')];
  const first = (values: string[]): string[] => values.slice(0, limit).sort();
  return {
    ...{ names: first(names), queues: first(queues), workers: first(workers) },
    isTruncated: [names, queues, workers].some(({ length }) => length > limit),
  };
}
