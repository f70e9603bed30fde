/** An error in a user's module is shown with its file, line and stack, as Node.js shows it. */
import { beforeAll, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { tempFolder } from '../../support/fixture.ts';

const command = join(import.meta.dirname, '..', '..', '..', 'dist', 'cli', 'main.js');
let folder: string;

beforeAll(() => {
  folder = tempFolder();
});

const report = (...args: string[]) =>
  new Promise<{ code: unknown; stderr: string }>((resolve) => {
    execFile(process.execPath, [command, ...args, 'python-stub'], { cwd: folder }, (error, _stdout, stderr) =>
      resolve({ code: error?.code ?? 0, stderr }),
    );
  });

test.each([
  [
    'thrown.mjs',
    'export const a = 1;\nfunction load() {\n  undefinedName();\n}\nload();\n',
    /ReferenceError.*\n.*thrown\.mjs:3:3.*\n.*thrown\.mjs:5:1/,
  ],
  ['syntax.mjs', 'export const a = 1;\nconst x = ;\n', /syntax\.mjs:2\nconst x = ;\n\s+\^/],
  ['imports.mjs', "import './syntax.mjs';\n", /syntax\.mjs:2\nconst x = ;/],
  ['syntax.cjs', 'exports.a = 1;\nconst y = ;\n', /syntax\.cjs:2\nconst y = ;/],
  ['requires.cjs', "require('./syntax.cjs');\n", /syntax\.cjs:2\nconst y = ;/],
  ['thrown.cjs', '\nundefinedName();\n', /ReferenceError.*\n.*thrown\.cjs:2:1/],
  ['lacks.mjs', "import { b } from './thrown.mjs';\n", /lacks\.mjs:1\n.*\n\s+\^/],
])('a load error of the app %s is printed with its file and line', async (name, code, expected) => {
  writeFileSync(join(folder, name), code);
  const { code: exitCode, stderr } = await report('-A', `./${name}`);
  expect(stderr).toMatch(expected);
  expect(stderr).toContain(`cannot load ${join(folder, name)}`);
  expect(stderr).not.toMatch(/dist\/tasks\/loader\.js:\d+.*\n.*thrown/);
  expect(exitCode).toBe(2);
});

const APP = "new Celeriac('shop')";
const ESM = ["import { Celeriac } from 'celeriac';", `export const app = ${APP};`] as const;
test.each([
  ['mjs', `${ESM[0]} import './mails.mjs'; ${ESM[1]}`, "import { app } from './app.mjs';"],
  ['ts', `${ESM[0]} import './mails.js'; ${ESM[1]}`, "import { app } from './app.js';"],
  [
    'cjs',
    `const { Celeriac } = require('celeriac'); require('./mails.cjs'); exports.app = ${APP};`,
    "const { app } = require('./app.cjs');",
  ],
  ['mts', `${ESM.join(' ')} await import('./mails.mjs');`, "import { app } from './app.mjs';"],
])('a task module in *.%s that imports the app in a circle gets a hint that names imports', async (end, app, mails) => {
  const project = tempFolder();
  const root = join(command, '..', '..', '..');
  mkdirSync(join(project, 'node_modules'));
  symlinkSync(root, join(project, 'node_modules', 'celeriac'));
  symlinkSync(join(root, 'node_modules', 'tsx'), join(project, 'node_modules', 'tsx'));
  writeFileSync(join(project, 'package.json'), '{ "devDependencies": { "tsx": "*" } }');
  writeFileSync(join(project, `app.${end}`), app);
  writeFileSync(join(project, `mails.${end}`), `${mails} app.task('mail', () => 1);`);
  expect(await report('--workdir', project, '-A', `./app.${end}`)).toEqual({
    code: 2,
    stderr: expect.stringContaining('list the task module in the setting imports'),
  });
});

test('without -A, the app is taken from package.json, and a missing app or invalid JSON is reported', async () => {
  const missing = await report();
  expect(missing).toEqual({ code: 2, stderr: expect.stringMatching(/-A.*\n.*CELERY_APP/) });
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ celeriac: { app: './thrown.mjs' } }));
  expect((await report()).stderr).toContain('thrown.mjs:3:3');
  writeFileSync(join(folder, 'package.json'), '{');
  expect((await report()).stderr).toContain('package.json is not valid JSON');
});
