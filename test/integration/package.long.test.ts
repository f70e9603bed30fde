/** The built package: loading it with `import`, `require` and the CLI, and the files that are published. */
import { beforeAll, expect, test } from '@jest/globals';
import { build } from 'esbuild';
import { execFile } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  readdirSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { tempFolder } from '../support/fixture.ts';

const run = promisify(execFile);

/** `exports` of package.json: files, by conditions that may be nested. */
interface Targets {
  readonly [condition: string]: string | Targets;
}
const root = join(import.meta.dirname, '..', '..');
let project: string;

beforeAll(() => {
  // A project that has the package installed, as `npm install <folder>` does it.
  project = tempFolder();
  mkdirSync(join(project, 'node_modules'));
  symlinkSync(root, join(project, 'node_modules', 'celeriac'), 'dir');
});

/** Runs a file of the user's and returns what it prints, as JSON; warnings go to the standard error, which must be empty. */
async function node(file: string, source: string): Promise<unknown> {
  writeFileSync(join(project, file), source);
  const { stdout, stderr } = await run(process.execPath, [join(project, file)], { cwd: project });
  expect(stderr.replace(/^.*(ExperimentalWarning: CommonJS module|Use `node --trace-warnings).*\n/gm, '')).toBe('');
  return JSON.parse(stdout);
}

test('require and import give the same objects', async () => {
  const result = await node(
    'both.cjs',
    `const required = require('celeriac');
     import('celeriac').then((imported) => {
       const names = Object.keys(imported).filter((name) => name !== 'default' && name !== 'module.exports');
       const other = names.filter((name) => imported[name] !== required[name]);
       console.log(JSON.stringify({ count: names.length, other, app: typeof new required.Celeriac('x').task }));
     });`,
  );
  const exported = Object.keys(await import('../../src/index.ts'));
  expect(result).toEqual({ count: exported.length, other: [], app: 'function' });
});

test('importing the CommonJS entry from an ES module provides every export', async () => {
  const result = await node(
    'by-file.mjs',
    `import { createRequire } from 'node:module';
     import { pathToFileURL } from 'node:url';
     import * as own from 'celeriac';
     const byFile = await import(pathToFileURL(createRequire(import.meta.url).resolve('celeriac')));
     console.log(JSON.stringify(Object.keys(own).filter((name) => byFile[name] !== own[name])));`,
  );
  expect(result).toEqual([]);
});

test('an ES module and a CommonJS module in one process share apps and errors', async () => {
  writeFileSync(
    join(project, 'tasks.cjs'),
    `const { Celeriac, Ignore } = require('celeriac');
     const app = new Celeriac('cjs');
     exports.app = app;
     exports.Ignore = Ignore;
     exports.who = app.task('who', { bind: true }, (task) => task.name);`,
  );
  const result = await node(
    'main.mjs',
    `import { Celeriac, Ignore } from 'celeriac';
     import tasks from './tasks.cjs';
     console.log(JSON.stringify([tasks.app instanceof Celeriac, new tasks.Ignore() instanceof Ignore, await tasks.who.run()]));`,
  );
  expect(result).toEqual([true, true, 'who']);
});

test("celeriac and celeriac/testing load in jest's default CommonJS mode", async () => {
  writeFileSync(join(project, 'package.json'), '{ "type": "commonjs" }');
  writeFileSync(
    join(project, 'add.test.js'),
    `const { Celeriac, Ignore } = require('celeriac');
     const { runTask } = require('celeriac/testing');
     const app = new Celeriac('shop');
     const add = app.task('add', async (first, second = 2) => ({ sum: first + second }));
     const skip = app.task('skip', () => { throw new Ignore(); });
     test('runs tasks', async () => {
       expect((await runTask(add, { kwargs: { first: 1 } })).result).toStrictEqual({ sum: 3 });
       expect((await runTask(skip)).outcome.kind).toBe('ignored');
       await expect(add.run(1, 2, 3)).rejects.toThrow(TypeError);
     });`,
  );
  const jest = join(root, 'node_modules', 'jest', 'bin', 'jest.js');
  const { stderr } = await run(process.execPath, [jest, '--rootDir', project, '--runInBand'], {
    cwd: project,
    env: { ...process.env, NODE_OPTIONS: '' },
  });
  expect(stderr).toMatch(/Tests: +1 passed, 1 total/);
});

test('a bundled client works, and a bundled worker fails with advice on how to fix it', async () => {
  const bundle = async (name: string, source: string): Promise<string> => {
    const outfile = join(project, `${name}.bundle.cjs`);
    await build({
      stdin: { contents: source, resolveDir: project },
      outfile,
      bundle: true,
      minify: true,
      platform: 'node',
      logLevel: 'silent',
    });
    return outfile;
  };
  const sends = await bundle(
    'sends',
    `import { Celeriac } from 'celeriac';
     const add = new Celeriac('shop').task('add', (first, second) => first + second);
     console.log(JSON.stringify(add.s(1, 2)));`,
  );
  expect(JSON.parse((await run(process.execPath, [sends])).stdout)).toMatchObject({ task: 'add', args: [1, 2] });
  expect(readFileSync(sends, 'utf8')).not.toContain('msgpackr-extract');
  const works = await bundle(
    'works',
    `import { Celeriac, startWorker } from 'celeriac';
     startWorker(new Celeriac('shop')).catch((error) => console.log(error.message));`,
  );
  expect((await run(process.execPath, [works])).stdout).toMatch(/^celeriac was bundled, .*--packages=external/);
});

test.each(['esm', 'cjs'] as const)('in a minified %s bundle, errors keep their names', async (format) => {
  const contents = `import * as celeriac from 'celeriac';
    const classes = Object.entries(celeriac).filter(([, value]) => value?.prototype instanceof Error);
    class Own extends celeriac.TimeoutError { static name = 'Own'; }
    console.log(JSON.stringify({
      count: classes.length,
      renamed: classes.filter(([name, value]) => value.name !== name).map(([name]) => name),
      names: [new celeriac.TimeoutError('late').name, new celeriac.Ignore().name, new Own('late').name],
    }));`;
  const outfile = join(tempFolder(), `names.${format === 'esm' ? 'mjs' : 'cjs'}`);
  const options = { bundle: true, minify: true, platform: 'node', logLevel: 'silent' } as const;
  await build({ ...options, stdin: { contents, resolveDir: project }, outfile, format });
  const { count, ...found } = JSON.parse((await run(process.execPath, [outfile])).stdout) as { count: number };
  expect(count).toBeGreaterThan(25);
  expect(found).toEqual({ renamed: [], names: ['TimeoutError', 'Ignore', 'Own'] });
});

test('outside a bundle, importing celeriac defines no global require', async () => {
  expect(await node('globals.mjs', `import 'celeriac'; console.log('require' in globalThis);`)).toBe(false);
});

test('the built code has no asset URLs or dynamic imports that webpack, Vite or Next.js would try to resolve', () => {
  const files = readdirSync(join(root, 'dist'), { recursive: true, encoding: 'utf8' });
  const code = files.filter((file) => /\.js$/.test(file) && !file.includes('swagger-ui'));
  const texts = code.map((file) => readFileSync(join(root, 'dist', file), 'utf8'));
  expect(texts.join('\n')).toContain('import.meta.url');
  for (const text of texts)
    expect(text).not.toMatch(/new URL\([^)]*import\.meta|\bimport\((?!["')]|\/\* webpackIgnore: true \*\/)/);
  // Turbopack also traces variables, and fails the build if such a URL does not point to a module.
  const places = texts.flatMap((text) => /function placeInDist[^]*?\n\}/.exec(text) ?? []);
  expect(places.length).toBeGreaterThan(4);
  expect(places.filter((place) => place.includes('new URL('))).toEqual([]);
});

test('ioredis, commander and uuid are imported, and the bill of materials lists what is copied', () => {
  const read = (file: string): string => readFileSync(join(root, file), 'utf8');
  const parts = readdirSync(join(root, 'dist', 'parts')).map((file) => read(`dist/parts/${file}`));
  for (const name of ['ioredis', 'commander', 'uuid']) expect(parts.join('')).toContain(` from "${name}";`);
  const { dependencies, devDependencies } = JSON.parse(read('package.json')) as Record<string, object>;
  const versions: Record<string, unknown> = { ...dependencies, ...devDependencies };
  const page = 'dist/manager/api/operations/console/main.js';
  const copy = (name: string, location: string): unknown =>
    expect.objectContaining({
      purl: `pkg:npm/${name.replace('@', '%40')}@${String(versions[name])}`,
      evidence: { occurrences: expect.arrayContaining([{ location }]) },
    });
  expect(JSON.parse(read('dist/bom.cdx.json'))).toMatchObject({
    bomFormat: 'CycloneDX',
    components: [
      copy('@dagrejs/dagre', page),
      copy('@exodus/bytes', 'dist/util/encoding.cjs'),
      copy('cockatiel', 'dist/jest.cjs'),
      copy('msgpackr', 'dist/util/msgpackr.cjs'),
      copy('preact', page),
      copy('swagger-ui-dist', 'dist/manager/api/swagger-ui/swagger-ui-bundle.js'),
      copy('uplot', page),
      copy('uuid', 'dist/jest.cjs'),
    ],
  });
  expect(read('dist/LICENSES.txt')).toContain(`msgpackr ${String(versions.msgpackr)}\n`);
});

test('every file that package.json lists in exports and bin exists', () => {
  const { exports, bin } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
    exports: Targets;
    bin: Record<string, string>;
  };
  const filesOf = (targets: Targets): string[] =>
    Object.values(targets).flatMap((target) => (typeof target === 'string' ? target : filesOf(target)));
  const targets = filesOf(exports);
  expect(targets).toContain('./dist/index.d.cts');
  for (const file of [...targets, ...Object.values(bin)])
    expect([file, existsSync(join(root, file))]).toEqual([file, true]);
});

test('the command of a clone that is not built says how to build it', async () => {
  const clone = join(realpathSync(tempFolder()), 'my clone');
  for (const path of ['package.json', 'bin', 'scripts/build'])
    cpSync(join(root, path), join(clone, path), { recursive: true });
  await expect(run(join(clone, 'bin', 'celeriac.js'), ['init'])).rejects.toMatchObject({
    code: 1,
    stderr: `Error: celeriac is not built. Build it with: npm --prefix '${clone}' run build\n`,
  });
});

test('the command refuses an older Node.js', async () => {
  const pretend = `data:text/javascript,Object.defineProperty(process.versions, 'node', { value: '24.9.0' })`;
  await expect(run(process.execPath, ['--import', pretend, join(root, 'bin', 'celeriac.js')])).rejects.toMatchObject({
    code: 1,
    stderr: 'Error: celeriac needs Node.js 26 or later, and this is 24.9.0.\n',
  });
});

test('the CLI prints its version, and exits with 2 for invalid commands and flags', async () => {
  const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string };
  const main = join(root, 'bin', 'celeriac.js');
  expect((await run(process.execPath, [main, '--version'])).stdout.trim()).toBe(version);
  for (const wrong of [
    ['--no-such-flag'],
    ['worker', '--no-such-flag'],
    ['worker', '-c', 'many'],
    ['no-such-command'],
  ]) {
    await expect(run(process.execPath, [main, ...wrong])).rejects.toMatchObject({ code: 2 });
  }
});

test('npm pack includes the built code and the docs, but no sources or tests', async () => {
  const { stdout } = await run('npm', ['pack', '--dry-run', '--json', '--ignore-scripts'], {
    cwd: root,
    maxBuffer: 1 << 25,
  });
  const [{ files }] = JSON.parse(stdout) as [{ files: { path: string }[] }];
  const paths = files.map(({ path }) => path);
  expect(paths).toEqual(
    expect.arrayContaining([
      'bin/celeriac.js',
      'LICENSE',
      'README.md',
      'CHANGELOG.md',
      'ARCHITECTURE.md',
      'llms.txt',
      'docs/README.md',
      'dist/index.js',
      'dist/index.d.ts',
      'dist/bom.cdx.json',
      'dist/LICENSES.txt',
    ]),
  );
  // These entry points are started by path, and are never imported.
  expect(paths).toEqual(expect.arrayContaining(['dist/cli/main.js', 'dist/broker/leases/lease-thread.js']));
  // No entry imports the declarations of the command.
  expect(paths.filter((path) => /^dist\/cli\/.*\.d\.ts$/.test(path))).toEqual([]);
  expect(paths.filter((path) => /^(src|test|scripts|examples|\.)/.test(path))).toEqual([]);
});
