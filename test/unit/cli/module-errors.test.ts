import { expect, test } from '@jest/globals';
import { userStackFrames } from '../../../src/cli/module-errors.ts';

const OWN = `resolveTaskOptions (${new URL('../../../src/tasks/options/options.ts', import.meta.url).href}:1:1)`;
const INSTALLED = 'defineTask (file:///my%20shop/node_modules/celeriac/dist/parts/app.js:1:1)';
const ESBUILD = 'failureErrorWithLog (/shop/node_modules/esbuild/lib/main.js:1:1)';
const LIBRARY = 'connect (/shop/node_modules/pg/lib/index.js:1:1)';
const NODE = 'ModuleJob.run (node:internal/modules/esm/module_job:1:1)';
const USER = '<anonymous> (/shop/tasks.ts:3:5)';

const stackOf = (frames: readonly string[]): string => frames.map((frame) => `\n    at ${frame}`).join('');

test.each([
  ["only the user's frames are shown", [OWN, INSTALLED, 'Array.map (<anonymous>)', LIBRARY, USER, NODE], [USER]],
  ["a compiler's frames are never shown", [ESBUILD, NODE], []],
  ['a package that throws while it is imported shows its own frames', [LIBRARY, NODE, OWN], [LIBRARY]],
])('stack trace of an app load error: %s', (_name, frames, shown) => {
  const error = Object.assign(new Error('failed'), { stack: `Error: failed${stackOf(frames)}` });
  expect(userStackFrames(error)).toBe(stackOf(shown));
});
