/** An app can be any kind of module in any type of project. If Node.js cannot load it, the error suggests a fix. */
import { beforeAll, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { tempFolder } from '../../support/fixture.ts';

const root = join(import.meta.dirname, '..', '..', '..');
let folder: string;
let count = 0;

beforeAll(() => {
  folder = tempFolder();
});

type PackageType = 'module' | 'commonjs' | undefined;
type Files = Readonly<Record<string, string>>;

/** Creates a project whose first file is the app, and returns the command's output for it. */
function load(type: PackageType, packages: readonly string[], files: Files): Promise<string> {
  const project = join(folder, String((count += 1)));
  mkdirSync(join(project, 'node_modules'), { recursive: true });
  for (const name of packages) symlinkSync(join(root, 'node_modules', name), join(project, 'node_modules', name));
  symlinkSync(root, join(project, 'node_modules', 'celeriac'));
  const dependencies = Object.fromEntries(packages.map((name) => [name, '*']));
  writeFileSync(join(project, 'package.json'), JSON.stringify({ type, dependencies }));
  for (const [name, code] of Object.entries(files)) {
    mkdirSync(dirname(join(project, name)), { recursive: true });
    writeFileSync(join(project, name), code);
  }
  const { NODE_OPTIONS: _jest, ...env } = process.env;
  const command = [join(root, 'dist', 'cli', 'main.js'), '-A', `./${Object.keys(files)[0]}`, 'python-stub'];
  return new Promise((resolve) => {
    execFile(process.execPath, command, { cwd: project, env }, (_error, out, err) => resolve(out + err));
  });
}

const imports = (helper: string): string => `import { Celeriac } from 'celeriac';
import { two } from './${helper}';
export const app = new Celeriac('shop');
app.task('tasks.add', (x, y) => x + y + two);`;

const requires = `const { Celeriac } = require('celeriac');
const app = new Celeriac('shop');
app.task('tasks.add', (x, y) => x + y);
module.exports = { app };`;

type Case = readonly [name: string, type: PackageType, packages: readonly string[], files: Files];

function kind(type: PackageType, packages: readonly string[], files: Files): Case {
  const [[file, code]] = Object.entries(files) as [[string, string]];
  const how = code.startsWith('import') ? 'imports' : 'requires';
  return [`${file} that ${how}, type ${type}, ${packages.join() || 'no loader'}`, type, packages, files];
}

const TYPES = ['module', 'commonjs', undefined] as const;

const typed = (code: string): string => `${code}\nenum Colour { Red }\nconst red: Colour = Colour.Red;\nvoid red;`;
const two = 'export const two: number = 2;';

const JAVASCRIPT = [
  kind('module', [], { 'tasks.js': imports('two.js'), 'two.js': 'export const two = 2;' }),
  kind('commonjs', [], { 'tasks.js': requires }),
  kind(undefined, [], { 'tasks.js': requires }),
  kind('commonjs', [], { 'tasks.mjs': imports('two.mjs'), 'two.mjs': 'export const two = 2;' }),
  kind('module', [], { 'tasks.cjs': requires }),
];
const BY_TSX = TYPES.flatMap((type) => [
  kind(type, ['tsx'], { 'tasks.ts': typed(imports('two.js')), 'two.ts': two }),
  kind(type, ['tsx'], { 'tasks.mts': typed(imports('two.mjs')), 'two.mts': two }),
  kind(type, ['tsx'], { 'tasks.cts': typed(imports('two.cjs')), 'two.cts': two }),
  kind(type, ['tsx'], { 'tasks.cts': typed(requires) }),
]);
const BY_NODE = [
  kind('module', [], { 'tasks.ts': imports('two.ts'), 'two.ts': two }),
  kind('commonjs', [], { 'tasks.mts': imports('two.mts'), 'two.mts': two }),
  kind('module', [], { 'tasks.cts': requires }),
  kind('commonjs', [], { 'tasks.ts': requires }),
  kind(undefined, [], { 'tasks.ts': requires }),
];

test.each([...JAVASCRIPT, ...BY_TSX, ...BY_NODE])(
  'the CLI loads an app from %s',
  async (_name, type, packages, files) => {
    expect(await load(type, packages, files)).toContain('tasks.add');
  },
);

const withLine = (line: string): Files => ({ 'tasks.ts': `${imports('two.ts')}\n${line}`, 'two.ts': two });
const PATHS = { 'tsconfig.json': '{ "compilerOptions": { "paths": { "@/*": ["./*"] } } }' };

test.each<[what: string, advice: string, PackageType, Files]>([
  ['an enum', 'Use no enums', 'module', withLine('enum Size { Small }')],
  ['an enum in CommonJS', 'Use no enums', 'module', { 'tasks.cts': typed(requires) }],
  ['a parameter property', 'parameter properties', 'module', withLine('class A { constructor(public a: 1) {} }')],
  ['a decorator', 'decorators', 'module', withLine('const mark = () => {};\n@mark class A {}')],
  ['an import in CommonJS', '"type": "module"', 'commonjs', withLine('')],
  ['__dirname beside an import', '"type": "module"', undefined, withLine('void __dirname;')],
  ['a type without `type`', '"import type"', 'module', withLine("import { ParsedPath } from 'node:path';")],
  ['an import as .js', 'its own name', 'module', { 'tasks.ts': imports('two.js'), 'two.ts': two }],
  ['an import without an extension', 'its own name', 'module', { 'tasks.ts': imports('two'), 'two.ts': two }],
  ['an import of a folder', 'its own name', 'module', { 'tasks.ts': imports('two'), 'two/index.ts': two }],
  ['an alias', 'an alias', 'module', { ...withLine("import '@/two';"), ...PATHS }],
])('the load error for %s suggests tsx, which then loads the app', async (_what, advice, type, files) => {
  const [without, withTsx] = await Promise.all([load(type, [], files), load(type, ['tsx'], files)]);
  expect(without).toMatch(new RegExp(`cannot load .*tasks\\.c?ts: [^]*${advice}.* or install tsx in the project`, 'u'));
  expect(withTsx).toContain('tasks.add');
  expect(withTsx).not.toContain('cannot load');
});

test.each<[string, Files]>([
  ['a missing package', withLine("import 'left-out';")],
  ['a missing .ts file', { ...withLine("import './three.ts';"), ...PATHS }],
  ['invalid syntax', withLine('const a = (;')],
  ['invalid JSON', withLine("JSON.parse('@');")],
])('the load error for %s does not suggest tsx', async (_what, files) => {
  const said = await load('module', [], files);
  expect(said).toContain('cannot load');
  expect(said).not.toContain('install tsx');
});

test.each<[object, string]>([
  [{ scripts: { tsx: 'tsx' }, overrides: { tsx: '4' } }, 'install tsx in the project'],
  [{ devDependencies: { tsx: '*' } }, 'tasks.add'],
])('an installed tsx is used only if a package.json above depends on it: %j', async (manifest, said) => {
  const files = {
    'app/tasks.cts': typed(requires),
    'app/package.json': '{}',
    'package.json': JSON.stringify(manifest),
  };
  expect(await load('module', ['tsx'], files)).toContain(said);
});
