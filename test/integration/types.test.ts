/** Checks the types under both TypeScript 6 and 7. The static checks run test/types under 7. */
import { expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { tempFolder } from '../support/fixture.ts';

const root = join(import.meta.dirname, '..', '..');

test('the type tests hold under TypeScript 6', () => {
  const folder = join(root, 'test', 'types');
  const files = readdirSync(folder).map((name) => join(folder, name));
  const { config } = ts.readConfigFile(join(root, 'tsconfig.json'), (path) => ts.sys.readFile(path)) as {
    config: { compilerOptions: object };
  };
  const { options } = ts.convertCompilerOptionsFromJson(config.compilerOptions, root);
  const program = ts.createProgram(files, { ...options, typeRoots: [join(root, 'node_modules', '@types')] });
  const found = files.flatMap((path) => program.getSemanticDiagnostics(program.getSourceFile(path)));
  expect(found.map((each) => ts.formatDiagnostic(each, ts.createCompilerHost(options)))).toEqual([]);
}, 180_000);

/** The lines of a program, each with a part of its error if it must not compile. */
const LINES: readonly (readonly [code: string, error?: string])[] = [
  ["import { Celeriac, group, type TaskContext } from 'celeriac';"],
  ["import { z } from 'zod';"],
  ["declare module 'celeriac' { interface RegisteredTypes { id: bigint } }"],
  ["const app = new Celeriac('shop');"],
  ["const half = app.task('half', (id: bigint) => id / 2n);"],
  ['export const id: bigint = await (await half.delay(2n)).get();'],
  ["export const sites = app.task('sites', () => new Map([['a', new URL('a:')]]));"],
  ["app.task('t', (counts: Map<string, number>) => counts.size);", 'A Map arrives as a Record. Declare that, build'],
  ["app.task('t', (page: { site: URL }) => page);", 'list a registered class in RegisteredTypes'],
  ["app.task('t', { args: z.object({ site: z.instanceof(URL) }) }, () => 0);", 'as a string. Let the schema accept'],
  ["app.task('t', { bind: true }, (task, site: URL) => site.host + task.name);", 'A URL arrives as a string'],
  ["app.job('t', (task, page: { site: URL }) => task.name + page.site.host);", 'A URL arrives as a string'],
  ["app.task('t', {} as import('celeriac').TaskOptions, (site: URL) => site.host);", 'A URL arrives as a string'],
  ["app.task('t', class { run(site: URL) { return site.host; } });", 'A URL arrives as a string'],
  ["app.task('t', { args: z.string() }, () => 0);", 'The schema must be that of an object'],
  ["app.task('t', { maxRetry: 3 }, (x: number) => x);", "'maxRetry' does not exist"],
  ["app.task('t', { bind: true }, (x: number) => x);", 'takes the running task first'],
  ["app.job('t', (task) => task.call('all', group(half.s(2n))));", 'A step runs one task'],
  ["app.job('t', ({ step }) => step('one', () => 1));", "The 'this' context of type 'void'"],
  ["app.job('t', ({ throttle }) => throttle('mail', '1/s'));", "The 'this' context of type 'void'"],
  ["app.job('t', ({ request, logger }) => logger.info(request.id));"],
  ["export const one = (task: Pick<TaskContext, 'step'>): Promise<number> => task.step('one', () => 1);"],
];

test.each(['typescript', 'typescript-7'])(
  '%s refuses what would go wrong at run time, and says why',
  async (compiler) => {
    const project = tempFolder();
    mkdirSync(join(project, 'node_modules'));
    symlinkSync(root, join(project, 'node_modules', 'celeriac'), 'dir');
    for (const name of ['@types', 'zod'])
      symlinkSync(join(root, 'node_modules', name), join(project, 'node_modules', name), 'dir');
    writeFileSync(join(project, 'tasks.mts'), LINES.map(([code]) => code).join('\n'));
    // This target has no Temporal in its `lib`.
    const flags =
      '--strict --noEmit --skipLibCheck --target es2023 --lib es2023 --module nodenext --types node tasks.mts';
    const tsc = join(root, 'node_modules', compiler, 'bin', 'tsc');
    const output = await new Promise<string>((resolve) => {
      execFile(process.execPath, [tsc, ...flags.split(' ')], { cwd: project }, (_error, stdout, stderr) =>
        resolve(stdout + stderr),
      );
    });
    const errors = output.split(/^(?=\S)/mu);
    expect(errors.map((error) => Number(/^tasks\.mts\((\d+)/u.exec(error)?.[1]) || error)).toEqual(
      LINES.flatMap(([, error], at) => (error === undefined ? [] : [at + 1])),
    );
    expect(errors).toEqual(LINES.flatMap(([, error]) => (error === undefined ? [] : [expect.stringContaining(error)])));
  },
  180_000,
);
