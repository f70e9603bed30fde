import { expect, test } from '@jest/globals';
import {
  isNew,
  serializeManifest,
  projectFiles,
  withScripts,
  type Manifest,
} from '../../../../src/cli/base/new-project.ts';
import { findTarball } from '../../../../src/cli/base/tarball.ts';

test('a generated JavaScript project has no types and needs no compiler', () => {
  const files = projectFiles({ name: "Ada's shop", isTypeScript: false });
  expect([...files.keys()]).toEqual([
    'tasks.mjs',
    'tasks.test.mjs',
    'settings.yaml',
    'Dockerfile',
    'compose.yaml',
    '.dockerignore',
    '.gitignore',
  ]);
  expect(files.get('tasks.mjs')).toContain(String.raw`new Celeriac('Ada\'s shop')`);
  expect(files.get('tasks.mjs')).toContain('(x, y) => x + y');
});

test('existing npm scripts are kept, except for the placeholder test script of npm init', () => {
  const facts = { name: 'shop', isTypeScript: true };
  const given = { name: 'shop', scripts: { worker: 'mine', test: 'echo "Error: no test specified" && exit 1' }, x: 1 };
  const { manifest, added } = withScripts(given, facts);
  expect(added).toEqual(['dev', 'test']);
  expect(manifest).toEqual({
    ...given,
    scripts: { worker: 'mine', dev: expect.any(String), test: expect.stringMatching(/--test/) },
  });
  expect(withScripts(manifest, facts).added).toEqual([]);
});

test('only a project without code and scripts gets "type": "module"', () => {
  const typeOf = (manifest: Manifest, hasModules: boolean): unknown =>
    withScripts(manifest, { name: 'shop', isTypeScript: true, isCommonJs: !isNew(manifest, hasModules) }).manifest[
      'type'
    ];
  const fromNpmInit = {
    name: 'shop',
    type: 'commonjs',
    scripts: { test: 'echo "Error: no test specified" && exit 1' },
  };
  expect(typeOf({ dependencies: { celeriac: '1' } }, false)).toBe('module');
  expect(typeOf(fromNpmInit, false)).toBe('module');
  expect(typeOf(fromNpmInit, true)).toBe('commonjs');
  expect(typeOf({ dependencies: { celeriac: '1' } }, true)).toBeUndefined();
  expect(typeOf({ scripts: { start: 'node bin/www' } }, false)).toBeUndefined();
});

test('an existing package.json keeps its indentation and line endings when project setup edits it', () => {
  expect(serializeManifest({ name: 'shop' }, '\uFEFF{\r\n\t"name": "x"\r\n}')).toBe('{\r\n\t"name": "shop"\r\n}\r\n');
  expect(serializeManifest({ name: 'shop' })).toBe('{\n  "name": "shop"\n}\n');
});

test.each([
  ['file:celeriac-1.3.6.tgz', 'COPY ["*.tgz", "./"]'],
  ['./celeriac-1.3.6.tgz', 'COPY ["*.tgz", "./"]'],
  ['file:./third party/celeriac.tar.gz', 'COPY ["third party/*.tar.gz", "third party/"]'],
  ['file:/srv/celeriac.tgz', 'COPY ["*.tgz", "./"]'],
  ['file:../celeriac', undefined],
  ['https://files.example/celeriac.tgz', undefined],
  ['^1.3.6', undefined],
])('with celeriac from %s, the instruction that copies a tarball is %s', (celeriac, instruction) => {
  const files = projectFiles({ name: 'shop', isTypeScript: true, tarball: findTarball({ celeriac }) });
  expect(/^COPY \[.*/mu.exec(files.get('Dockerfile') ?? '')?.[0]).toBe(instruction);
});
