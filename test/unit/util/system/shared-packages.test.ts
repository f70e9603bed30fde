import { afterAll, expect, test } from '@jest/globals';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { addAppModule, importShared, requireShared } from '../../../../src/util/system/shared-packages.ts';

interface Copy {
  readonly from: string;
}

const folder = mkdtempSync(join(tmpdir(), 'celeriac-shared-'));
afterAll(() => rmSync(folder, { recursive: true }));

function write(path: string, text: string): string {
  mkdirSync(dirname(join(folder, path)), { recursive: true });
  writeFileSync(join(folder, path), text);
  return join(folder, path);
}
const install = (project: string, name: string, code = `exports.from = '${project}';`): string =>
  write(`${project}/node_modules/${name}/index.js`, code);
const find = async (name: string, isInUse: (copy: Copy) => boolean = () => true): Promise<string | undefined> =>
  (await importShared<Copy>({ name, isInUse, bundled: () => Promise.resolve({ from: 'bundle' }) }))?.from;

for (const name of ['twice', 'broken']) install('library', name);
const app = write('app/src/tasks.js', '');
addAppModule(app);
// Node.js resolves the imports of a linked module from its real place.
symlinkSync(write('library/tasks.js', ''), join(folder, 'app', 'linked.js'));
addAppModule(join(folder, 'app', 'linked.js'));

test("requireShared prefers the app's copy of a package and falls back to celeriac's", () => {
  install('app', 'yaml');
  expect(requireShared('yaml')).toEqual({ from: 'app' });
  expect(requireShared('acorn')).toHaveProperty('parse');
  expect(requireShared('not-installed')).toBeUndefined();
});

test('the first active copy of a package is chosen, and the bundled copy is tried last', async () => {
  install('app', 'twice');
  expect(await find('twice')).toBe('app');
  expect(await find('twice', ({ from }) => from !== 'app')).toBe('library');
  expect(await find('twice', ({ from }) => from === 'bundle')).toBe('bundle');
  expect(await find('twice', () => false)).toBeUndefined();
});

test('a package copy that fails to load is skipped in a search, but requireShared throws its error', async () => {
  install('app', 'broken', `throw new Error('no native code');`);
  expect(await find('broken')).toBe('library');
  install('app', 'broken-driver', `throw new Error('no native code');`);
  expect(() => requireShared('broken-driver')).toThrow('no native code');
});

test('a dual package is loaded as ESM unless the app has required it', async () => {
  const exports = { '.': { import: './index.mjs', require: './index.js' }, './package.json': './package.json' };
  for (const name of ['imported', 'required']) {
    write(`app/node_modules/${name}/package.json`, JSON.stringify({ name, exports }));
    write(`app/node_modules/${name}/index.mjs`, `export const from = 'import';`);
    install('app', name, `exports.from = 'require';`);
  }
  createRequire(app)('required');
  expect([await find('imported'), await find('required')]).toEqual(['import', 'require']);
});
