import { expect, test } from '@jest/globals';
import { printableJson } from '../../../../src/cli/base/printing.ts';

test('printableJson escapes all control characters without losing data', () => {
  const value = { text: '\u001b[2J\u007f\u009b2J\u0085\nä' };
  expect(printableJson(value)).not.toMatch(/\p{Cc}/u);
  expect(JSON.parse(printableJson(value))).toEqual(value);
});
