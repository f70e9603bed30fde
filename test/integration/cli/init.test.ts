/** `celeriac init` in a folder that has tasks already. It needs no Redis. */
import { expect, test } from '@jest/globals';
import { readdirSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { appModule } from '../../../src/cli/adopt/typescript.ts';
import { Project } from '../../support/adopting.ts';

const FOR_ANY_APP = ['.dockerignore', '.gitignore', 'Dockerfile', 'compose.yaml'];
const TO_DO_LIST = 'export const listTodos = () => [];\n';

const filesOf = ({ folder }: Project): string[] => readdirSync(folder).filter((name) => name !== 'package.json');

test.each([
  ['tasks.ts', {}, ['tsconfig.json']],
  ['src/tasks.mjs', {}, []],
  ['jobs.ts', { celeriac: { app: './jobs.ts:app' } }, ['tsconfig.json']],
])('init writes and suggests no example beside the app in %s', async (file, manifest, further) => {
  const project = new Project();
  project.write('package.json', JSON.stringify({ type: 'module', ...manifest }));
  project.write(file, appModule('shop'));
  const before = filesOf(project);
  const { code, stdout } = await project.celeriac(['init'], { npm_config_user_agent: '' });
  expect([code, stdout.split('Next:\n')[1]]).toEqual([0, '  npm run dev\n']);
  expect(filesOf(project).sort()).toEqual([...before, ...FOR_ANY_APP, ...further].sort());
});

test.each([
  ['src/tasks.mjs', ['--js'], './tasks.mjs'],
  ['src/tasks.ts', [], './tasks.ts'],
  ['tasks.js', ['--js'], './tasks.mjs'],
])('init writes its example beside a to-do list in %s, and commands load the example', async (file, flags, example) => {
  const project = new Project();
  project.write(file, TO_DO_LIST);
  expect((await project.celeriac(['init', ...flags])).stdout).toContain(`written ${example.slice(2)}`);
  expect(project.read(file)).toBe(TO_DO_LIST);
  expect((await project.celeriac(['python-stub'])).stdout).toContain('tasks.greet');
});

test.each([
  ['tasks.ts', []],
  ['tasks.mjs', ['--js']],
  ['tasks.mts', ['--js']],
])('init says what to do if a to-do list in %s would hide its example', async (file, flags) => {
  const project = new Project();
  project.write(file, TO_DO_LIST);
  expect((await project.celeriac(['init', ...flags])).stdout).toContain('It seems to have no celeriac app. Rename it');
  expect(filesOf(project)).not.toContain('settings.yaml');
});

test('a second init writes the missing files of its own example', async () => {
  const project = new Project();
  await project.celeriac(['init']);
  const written = filesOf(project);
  for (const name of ['tasks.test.ts', 'settings.yaml']) rmSync(project.path(name));
  await project.celeriac(['init']);
  expect(filesOf(project).sort()).toEqual(written.sort());
});

test('a new project passes its test without tsx, and has no line for Next.js', async () => {
  const project = new Project();
  expect((await project.celeriac(['init'])).stdout + project.read('package.json')).not.toContain('tsx');
  expect(await project.run(process.execPath, ['--run', 'test'])).toMatchObject({ code: 0 });
  expect(project.read('tasks.ts')).not.toMatch(/Next|join/u);
  expect(project.read('tsconfig.json')).toContain('"erasableSyntaxOnly": true');
});

test.each([
  ['is CommonJS', {}, '  npm install tsx\n  npm test'],
  ['names tsx', { type: 'module', devDependencies: { tsx: '*' } }, 'Next:\n  npm test'],
])('a project that %s runs its test with tsx, and may use all of TypeScript', async (_what, manifest, steps) => {
  const project = new Project();
  symlinkSync(join(import.meta.dirname, '../../../node_modules/tsx'), project.path('node_modules/tsx'));
  project.write('package.json', JSON.stringify(manifest));
  project.write('server.ts', '');
  expect((await project.celeriac(['init'], { npm_config_user_agent: '' })).stdout).toContain(steps);
  expect(project.read('package.json')).toContain('node --import tsx --test');
  expect(await project.run(process.execPath, ['--run', 'test'])).toMatchObject({ code: 0 });
  expect(project.read('tsconfig.json')).not.toMatch(/erasable|verbatim/u);
});

test.each([
  ['commonjs', '{}', './tasks.js', true],
  ['module', '{\n  // "allowImportingTsExtensions": true\n}', './tasks.ts', true],
  ['commonjs', '{ "compilerOptions": { "allowImportingTsExtensions": true } }', './tasks.ts', false],
])('with type %s and the tsconfig.json %j, the test imports %s', async (type, tsconfig, imported, isAdvised) => {
  const project = new Project();
  project.write('package.json', JSON.stringify({ type, scripts: { build: 'tsc' } }));
  project.write('tsconfig.json', tsconfig);
  const { stdout } = await project.celeriac(['init']);
  expect(project.read('tasks.test.ts')).toContain(`from '${imported}'`);
  expect(stdout.includes('it needs "rewriteRelativeImportExtensions": true')).toBe(isAdvised);
});

async function initWith(celeriac: string, files: Readonly<Record<string, string>> = {}) {
  const project = new Project();
  project.write('package.json', JSON.stringify({ dependencies: { celeriac } }));
  for (const [name, text] of Object.entries(files)) project.write(name, text);
  const { stdout } = await project.celeriac(['init'], { npm_config_user_agent: '' });
  return { stdout, dockerfile: project.read('Dockerfile') };
}

test("init's Dockerfile copies celeriac's tarball before it installs the packages", async () => {
  const { stdout, dockerfile } = await initWith('file:vendor/celeriac-1.3.6.tgz');
  expect(dockerfile).toContain('COPY ["vendor/*.tgz", "vendor/"]\nCOPY package*.json ./\nRUN npm ci');
  expect(stdout).not.toContain('tgz');
});

test('init says how to bring a tarball into the project, and its Dockerfile expects it there', async () => {
  const { stdout, dockerfile } = await initWith('../celeriac/celeriac-1.3.6.tgz', { 'yarn.lock': '' });
  expect(stdout).toMatch(/copy that file into the project.*: yarn add \.\/celeriac-1\.3\.6\.tgz$/mu);
  expect(dockerfile).toContain('COPY ["*.tgz", "./"]\n');
});

test('init says what an existing Dockerfile and .dockerignore need for a tarball', async () => {
  const files = { Dockerfile: 'FROM celeriac\nCOPY package*.json ./\nRUN npm ci\n', '.dockerignore': '.env\n*.tgz\n' };
  const { stdout, dockerfile } = await initWith('file:celeriac.tgz', files);
  expect(stdout).toContain('kept    Dockerfile: before it installs the packages, it needs COPY ["*.tgz", "./"]\n');
  expect(stdout).toContain("kept    .dockerignore: check that it does not exclude celeriac's tarball\n");
  expect(dockerfile).toBe(files.Dockerfile);
});
