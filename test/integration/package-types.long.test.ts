/**
 * Checks the type declarations in projects that export celeriac's values, as in `export const add = app.task(...)`.
 * Each kind of module is compiled with `declaration: true`, the default of `tsc --init`.
 */
import { beforeAll, expect, test } from '@jest/globals';
import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { tempFolder } from '../support/fixture.ts';

const root = join(import.meta.dirname, '..', '..');
let project: string;

beforeAll(() => {
  project = tempFolder();
  const modules = join(project, 'node_modules');
  // Copy the package, because the compiler would resolve a link to its real path.
  mkdirSync(join(modules, 'celeriac'), { recursive: true });
  cpSync(join(root, 'dist'), join(modules, 'celeriac', 'dist'), {
    recursive: true,
    filter: (path) => !path.endsWith('.js') && !path.includes('swagger-ui'),
  });
  cpSync(join(root, 'package.json'), join(modules, 'celeriac', 'package.json'));
  mkdirSync(join(modules, '@types'));
  for (const name of ['@types/node', '@sentry', 'winston', 'zod'])
    symlinkSync(join(root, 'node_modules', name), join(modules, name), 'dir');
});

const USUAL = `
import { Celeriac, chain, chord, group, type TaskContext, type TaskOptions } from 'celeriac';
const shared: TaskOptions = { maxRetries: 5, acksLate: true };
export const app = new Celeriac('shop', { brokerUrl: 'redis://localhost' });
export const add = app.task('add', (x: number, y: number) => x + y);
export const sum = app.task('sum', shared, (numbers: number[]) => numbers.reduce((a, b) => a + b, 0));
export const who = app.task('who', { ...shared, bind: true }, (task, x: string) => task.name + x);
export const fetchIt = app.task('fetch', { bind: true }, async (task: TaskContext, url: string) => ({ url, id: task.request.id }));
export const workflow = chain(add.s(1, 2), add.s(3));
export const both = group(add.s(1, 2), add.s(3, 4));
export const whole = chord([add.s(1, 2)], sum.s());
export const sent = add.delay(1, 2);
`;

/** A module that exports each member of each public class and interface, and what each of their methods returns. */
function allThatIsGiven(): string {
  const entry = join(project, 'node_modules', 'celeriac', 'dist', 'index.d.ts');
  const program = ts.createProgram([entry], settings(ts.ModuleKind.NodeNext, ts.ModuleResolutionKind.NodeNext));
  const checker = program.getTypeChecker();
  const source = program.getSourceFile(entry);
  const module = source && checker.getSymbolAtLocation(source);
  if (module === undefined) throw new Error('the package has no declarations');
  const lines = ["import * as c from 'celeriac';"];
  for (const exported of checker.getExportsOfModule(module)) {
    const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
    const declaration = symbol.declarations?.[0];
    if (declaration === undefined || !(ts.isClassDeclaration(declaration) || ts.isInterfaceDeclaration(declaration)))
      continue;
    const parameters = declaration.typeParameters?.map(() => 'any').join(', ');
    const type = `c.${exported.name}${parameters === undefined ? '' : `<${parameters}>`}`;
    for (const member of checker.getDeclaredTypeOfSymbol(symbol).getProperties()) {
      const [at] = member.declarations ?? [];
      if (!/^[a-z]\w*$/i.test(member.name) || at === undefined) continue;
      if (ts.getCombinedModifierFlags(at) & (ts.ModifierFlags.Private | ts.ModifierFlags.Protected)) continue;
      const name = `_${lines.length}`;
      const isMethod =
        checker.getNonNullableType(checker.getTypeOfSymbolAtLocation(member, at)).getCallSignatures().length > 0;
      const value = `(null! as ${type}).${member.name}`;
      lines.push(
        isMethod
          ? `const m${name} = ${value}; export const ${name} = null! as ReturnType<NonNullable<typeof m${name}>>;`
          : `export const ${name} = ${value};`,
      );
    }
  }
  expect(lines.length).toBeGreaterThan(500);
  return lines.join('\n');
}

function settings(module: ts.ModuleKind, moduleResolution: ts.ModuleResolutionKind): ts.CompilerOptions {
  return {
    module,
    moduleResolution,
    target: ts.ScriptTarget.ES2023,
    strict: true,
    skipLibCheck: true,
    exactOptionalPropertyTypes: true,
    declaration: true,
    emitDeclarationOnly: true,
    outDir: join(project, 'out'),
    types: ['node'],
    typeRoots: [join(project, 'node_modules', '@types')],
  };
}

function problems(files: readonly string[], options: ts.CompilerOptions): string[] {
  const program = ts.createProgram(files, options);
  return [...ts.getPreEmitDiagnostics(program), ...program.emit().diagnostics].map(
    ({ file, messageText }) => `${file?.fileName ?? ''}: ${ts.flattenDiagnosticMessageText(messageText, '\n')}`,
  );
}

test.each([
  ['nodenext', 'module', ts.ModuleKind.NodeNext, ts.ModuleResolutionKind.NodeNext],
  ['node16', 'commonjs', ts.ModuleKind.Node16, ts.ModuleResolutionKind.Node16],
  ['bundler', 'module', ts.ModuleKind.Preserve, ts.ModuleResolutionKind.Bundler],
])(
  'exported tasks and workflows compile with %s resolution in a project of type %s',
  (_name, type, module, resolution) => {
    writeFileSync(join(project, 'package.json'), JSON.stringify({ type }));
    writeFileSync(join(project, 'usual.ts'), USUAL);
    expect(problems([join(project, 'usual.ts')], settings(module, resolution))).toEqual([]);
  },
);

test("a client's positional call of a task with a schema gives an error that names applyAsync", () => {
  writeFileSync(join(project, 'package.json'), JSON.stringify({ type: 'module' }));
  writeFileSync(
    join(project, 'client.ts'),
    `import { Celeriac, taskClient } from 'celeriac';
     import { z } from 'zod';
     const app = new Celeriac('shop');
     const catalog = { invite: app.task('invite', { args: z.object({ to: z.string() }) }, ({ to }) => to) };
     export const invite = taskClient<typeof catalog>(app)('invite');
     await invite.applyAsync({ kwargs: { to: 'ada' } });
     await (await invite.delay({ to: 'ada' })).get();
     await invite.delay();
     invite.s({ to: 'ada' });
     invite.si({ to: 'ada' });
     export const mock: typeof invite = { name: 'invite', applyAsync: invite.applyAsync, signature: invite.signature };
     export const score: import('celeriac').RemoteKeywordTask<[limit?: number], number, { event_id: number }> = app.remote('score');`,
  );
  const options = settings(ts.ModuleKind.NodeNext, ts.ModuleResolutionKind.NodeNext);
  expect(problems([join(project, 'client.ts')], options)).toEqual(
    Array.from({ length: 4 }).flatMap(() => [
      expect.stringContaining('is sent with applyAsync({ kwargs })'),
      expect.stringContaining("possibly 'undefined'"),
    ]),
  );
});

test('the declarations compile without their internal members', () => {
  const dist = join(project, 'node_modules', 'celeriac', 'dist');
  const files = readdirSync(dist, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.d.ts'));
  const paths = files.map((name) => join(dist, name));
  const options = { ...settings(ts.ModuleKind.NodeNext, ts.ModuleResolutionKind.NodeNext), skipLibCheck: false };
  const program = ts.createProgram(paths, options);
  const found = paths.flatMap((path) => program.getSemanticDiagnostics(program.getSourceFile(path)));
  expect(found.map(({ file, messageText }) => [file?.fileName, messageText])).toEqual([]);
  expect(paths.filter((path) => readFileSync(path, 'utf8').includes('@internal'))).toEqual([]);
});

test('a project can export the type of every public member and method result', () => {
  writeFileSync(join(project, 'package.json'), JSON.stringify({ type: 'module' }));
  writeFileSync(join(project, 'all.ts'), allThatIsGiven());
  const options = settings(ts.ModuleKind.NodeNext, ts.ModuleResolutionKind.NodeNext);
  expect(problems([join(project, 'all.ts')], options)).toEqual([]);
});

test('the types of routes, queues and beat schedules catch typos, and the settings also accept unknown values', () => {
  writeFileSync(join(project, 'package.json'), JSON.stringify({ type: 'module' }));
  writeFileSync(
    join(project, 'entries.ts'),
    `import { Broadcast, Celeriac, crontab } from 'celeriac';
     import type { BeatSchedule, TaskQueues, TaskRoutes } from 'celeriac/types';
     const taskRoutes = { 'feeds.*': 'feeds', pay: { queue: 'money', routing_key: 'money' } } satisfies TaskRoutes;
     const taskQueues = ['feeds', { name: 'money', exchange_type: 'topic', exchange: 'all' }, new Broadcast('news')] satisfies TaskQueues;
     const beatSchedule = { clean: { task: 'clean', schedule: crontab({ hour: 4 }), options: { queue: 'feeds' } } } satisfies BeatSchedule;
     export const typed = new Celeriac('typed', { taskRoutes, taskQueues, beatSchedule });
     export const routed = new Celeriac('routed', { taskRoutes: [(name, args) => (args.length > 1 ? name.slice(1) : null)] });
     const read: unknown = JSON.parse('{}');
     const dict: Record<string, unknown> = {};
     export const loose = new Celeriac('loose', { task_routes: read, task_queues: read, beat_schedule: dict });`,
  );
  writeFileSync(
    join(project, 'wrong.ts'),
    `import type { BeatSchedule, TaskQueues, TaskRoutes } from 'celeriac/types';
     export const routes = { pay: { qeue: 'money' } } satisfies TaskRoutes;
     export const queues = [{ name: 'money', exchangeType: 'headers' }] satisfies TaskQueues;
     export const entries = { clean: { tsk: 'clean', schedule: 30 } } satisfies BeatSchedule;`,
  );
  const options = settings(ts.ModuleKind.NodeNext, ts.ModuleResolutionKind.NodeNext);
  expect(problems([join(project, 'entries.ts')], options)).toEqual([]);
  expect(problems([join(project, 'wrong.ts')], options)).toEqual([
    expect.stringContaining('qeue'),
    expect.stringContaining('headers'),
    expect.stringContaining('tsk'),
  ]);
});
