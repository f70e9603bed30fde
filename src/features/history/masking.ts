/** Masks secrets in the texts that the history has stored. */
import { maskedText } from '../../util/values/masked-text.ts';
import type { SecretNames } from '../../util/values/secret-names.ts';
import type { TaskFacts } from './record.ts';

const TEXTS = ['args', 'kwargs', 'result', 'exception', 'traceback'] as const;

/** Masks the stored texts of a task again, in place, for secrets that their writer did not know. */
export function maskFacts(facts: Pick<TaskFacts, (typeof TEXTS)[number]>, secretNames: SecretNames): void {
  for (const field of TEXTS) {
    const text = facts[field];
    if (typeof text === 'string') facts[field] = maskedText(text, Infinity, secretNames);
  }
}
