import { expect, test } from '@jest/globals';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { projectFiles, withScripts } from '../../../../src/cli/base/new-project.ts';
import { findPackageManager, type PackageManager } from '../../../../src/cli/base/package-manager.ts';
import { tempFolder } from '../../../support/cleanup.ts';

/** Writes the files, and returns the package manager of the folder `shop`. */
function managerOf(files: Readonly<Record<string, string>>, userAgent?: string): PackageManager {
  const folder = tempFolder();
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  }
  return findPackageManager(join(folder, 'shop'), userAgent);
}

test.each<[string, Record<string, string>, string | undefined, string]>([
  ['nothing', {}, undefined, 'RUN npm ci'],
  ['the running tool', {}, 'pnpm/10.1.0 npm/? node/v22.1.0', 'pnpm@10.1.0 install --frozen-lockfile'],
  ['a lock file, before the running tool', { 'shop/pnpm-lock.yaml': '' }, 'npm/11.0.0', ' pnpm install'],
  ["a workspace's lock file", { 'bun.lock': '' }, undefined, ' bun install'],
  ['the nearest lock file', { 'yarn.lock': '', 'shop/package-lock.json': '' }, undefined, 'RUN npm ci'],
  ["Yarn 1's lock file", { 'shop/yarn.lock': '# yarn lockfile v1' }, undefined, ' yarn install --frozen-lockfile'],
  [
    'the field packageManager, before a lock file',
    { 'shop/package.json': '{ "packageManager": "yarn@4.5.0+sha512.ab" }', 'shop/package-lock.json': '' },
    undefined,
    '@4.5.0 yarn install --immutable',
  ],
])('the Dockerfile installs with the package manager that is named by %s', (_name, files, userAgent, step) => {
  const project = { name: 'shop', isTypeScript: true, packageManager: managerOf(files, userAgent) };
  expect(projectFiles(project).get('Dockerfile')).toContain(step);
});

test('scripts for Yarn 2 and later do not use exec, which its shell lacks', () => {
  const packageManager = managerOf({ 'shop/yarn.lock': '# generated\n\n__metadata:\n  version: 8\n' });
  const { scripts } = withScripts({}, { name: 'shop', isTypeScript: true, packageManager }).manifest;
  expect(scripts).toMatchObject({ worker: 'celeriac worker -l info', dev: 'celeriac dev' });
});
