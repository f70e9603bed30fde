import { expect, test } from '@jest/globals';
import { serializeManifest, projectFiles, withScripts } from '../../../../src/cli/base/new-project.ts';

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

test('a package.json that has only dependencies gets "type": "module"', () => {
  const facts = { name: 'shop', isTypeScript: true };
  expect(withScripts({ dependencies: { celeriac: '1' } }, facts).manifest['type']).toBe('module');
  expect(withScripts({ name: 'shop', dependencies: {} }, facts).manifest['type']).toBeUndefined();
});

test('an existing package.json keeps its indentation and line endings when project setup edits it', () => {
  expect(serializeManifest({ name: 'shop' }, '\uFEFF{\r\n\t"name": "x"\r\n}')).toBe('{\r\n\t"name": "shop"\r\n}\r\n');
  expect(serializeManifest({ name: 'shop' })).toBe('{\n  "name": "shop"\n}\n');
});
