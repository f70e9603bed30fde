/**
 * Type-checks and lints the examples and their tests. The main checks skip them because they need the examples'
 * packages.
 */
import { beforeAll, expect, test } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { keptLog, script } from '../../support/scripts.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const TESTS = 'test/interop/examples';
/** These dclint rules would sort keys that are deliberately in reading order. */
const UNSORTED = ['service-keys-order', 'services-alphabetical-order', 'top-level-properties-order'];

beforeAll(async () => {
  const { installExample } = await script('example/packages');
  for (const name of readdirSync(join(root, 'examples'))) await installExample(name, keptLog());
});

test.each([
  ['type', 'typescript-7/bin/tsc', ['--project', TESTS]],
  ['lint', 'oxlint/bin/oxlint', ['--deny-warnings', '--format', 'unix', 'examples', TESTS]],
  [
    'Compose file',
    'dclint/bin/dclint.cjs',
    ['examples/matchbot/compose.yaml', '--max-warnings', '0', ...UNSORTED.flatMap((rule) => ['--disable-rule', rule])],
  ],
])('the examples pass the %s check', (_name, tool, args) => {
  const { status, stdout, stderr } = spawnSync(process.execPath, [join('node_modules', tool), ...args], {
    cwd: root,
    encoding: 'utf8',
  });
  expect({ status, output: (stdout + stderr).trim() }).toEqual({ status: 0, output: '' });
});
