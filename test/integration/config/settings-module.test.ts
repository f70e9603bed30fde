/** Settings modules, loaded in a real Node.js process because Jest's `require` behaves differently. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { tempFolder } from '../../support/fixture.ts';

const root = join(import.meta.dirname, '..', '..', '..');
let cwd: string;
beforeAll(() => {
  cwd = tempFolder();
  const files: Record<string, string> = {
    'one.ts': 'export const task_acks_late: boolean = true;',
    'esm.mjs':
      'export const task_acks_late = true; export function route() {} export default { workerConcurrency: 3 };',
    'late.mjs': 'await null; export const task_acks_late = true;',
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text);
});

function loadOutside(spec: string, nodeArgs: readonly string[] = []): { ok: unknown } | { error: string } {
  const program = `
    import { Celeriac } from ${JSON.stringify(pathToFileURL(join(root, 'dist', 'index.js')).href)};
    const app = new Celeriac('settings');
    try {
      app.configFromObject(${JSON.stringify(spec)});
      const { taskAcksLate, workerConcurrency } = app.config;
      console.log(JSON.stringify({ ok: { taskAcksLate, workerConcurrency } }));
    }
    catch (error) { console.log(JSON.stringify({ error: error.message })); }`;
  const output = execFileSync(process.execPath, [...nodeArgs, '--input-type=module', '-e', program], {
    cwd,
    encoding: 'utf8',
    env: { ...process.env, NODE_OPTIONS: '' },
  });
  return JSON.parse(output) as { ok: unknown } | { error: string };
}

describe('settings modules', () => {
  test("settings are read from an ES module's named and default exports, and functions are ignored", () => {
    expect(loadOutside('./esm.mjs')).toEqual({ ok: { taskAcksLate: true, workerConcurrency: 3 } });
  });

  test('a TypeScript module loads if a loader is available, and otherwise the error suggests tsx', () => {
    expect(loadOutside('./one.ts', ['--import', import.meta.resolve('tsx')])).toEqual({
      ok: { taskAcksLate: true, workerConcurrency: null },
    });
    expect(loadOutside(join(root, 'test', 'fixtures', 'settings.ts'))).toEqual({
      ok: { taskAcksLate: true, workerConcurrency: null },
    });
    expect(loadOutside('./one.ts', ['--no-strip-types'])).toEqual({
      error: expect.stringContaining('install tsx in the project'),
    });
  });

  test('a module with a top-level await is refused, with the reason', () => {
    expect(loadOutside('./late.mjs')).toEqual({
      error: expect.stringContaining('it (or what it imports) has a top-level await'),
    });
  });
});
