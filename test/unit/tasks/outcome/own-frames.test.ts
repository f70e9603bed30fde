import { expect, test } from '@jest/globals';
import { withoutOwnFrames } from '../../../../src/tasks/outcome/own-frames.ts';

const own = '/app/node_modules/celeriac/dist/parts/';
const inside = `
    at call (file://${own}client.js:1:2)
    at file://${own}client.js:1:2
    at AsyncLocalStorage.run (node:async_hooks:346:14)
    at async #process (${own}worker.js:1:2)`;
const failed = 'ValueError: no\n  at all';

test.each([
  ['ends with the last call in user code', '\n    at send (/app/mails.ts:18:34)\n    at async /app/tasks.ts:1:2'],
  [
    'keeps internal frames between two user frames',
    `\n    at send (/app/mails.ts:18:34)${inside}\n    at C:\\app\\tasks.js:1:2`,
  ],
])('a traceback %s', (_what, users) => {
  expect(withoutOwnFrames(failed + users + inside, own)).toBe(failed + users);
});

test('a traceback with only internal frames is kept whole', () => {
  expect(withoutOwnFrames(failed + inside, own)).toBe(failed + inside);
  expect(withoutOwnFrames(failed, own)).toBe(failed);
});
