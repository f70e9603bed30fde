import { expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { taskOptionsDocument } from '../../../scripts/docs/task-options-document.ts';

test('docs/reference/task-options.md is up to date (npm run docs)', () => {
  const document = taskOptionsDocument();
  expect(document).toContain('| `maxRetries` | `3` |');
  expect(readFileSync(new URL('../../../docs/reference/task-options.md', import.meta.url), 'utf8')).toBe(document);
});
