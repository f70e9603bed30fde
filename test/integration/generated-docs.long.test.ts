import { expect, test } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import * as celeriac from '../../src/index.ts';

const root = join(import.meta.dirname, '..', '..');
const reference = (): string => readFileSync(join(root, 'docs', 'reference', 'api', 'celeriac.md'), 'utf8');

test('the generated documentation is up to date', () => {
  const args = ['scripts/docs/generate.ts', '--check'];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { cwd: root, encoding: 'utf8' });
  expect({ status, stdout, stderr }).toMatchObject({ status: 0, stdout: '' });
});

test('the API reference has each exported value, and no inner or deprecated member', () => {
  const titles = [...reference().matchAll(/^### (?:`abstract` )?(\w+)/gmu)].map(([, name]) => name);
  expect(Object.keys(celeriac).filter((name) => !titles.includes(name))).toEqual([]);
  expect(reference()).not.toMatch(/\bDeprecated\b|`Internal`|~~/u);
});
