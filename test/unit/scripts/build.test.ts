/** Which declarations the build ships, and how it updates a folder from which programs may be starting. */
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { closeSync, mkdtempSync, openSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { script } from '../../support/scripts.ts';

const { writeFolder } = await script('build/write');
const { reachableDeclarations } = await script('build/declarations');

let folder: string;
beforeEach(() => void (folder = mkdtempSync(join(tmpdir(), 'celeriac-dist-'))));
afterEach(() => rmSync(folder, { recursive: true }));

function build(files: Record<string, string>): void {
  const outputs = Object.entries(files).map(([fileName, code]) => ({ fileName, code }));
  writeFolder(folder, outputs, (fileName: string) => fileName.endsWith('.d.ts'));
}

test('the build replaces files atomically, so an open file keeps its old content', () => {
  build({ 'parts/client.js': 'the old code' });
  const opened = openSync(join(folder, 'parts/client.js'), 'r');
  build({ 'parts/client.js': 'new' });
  expect(readFileSync(opened, 'utf8')).toBe('the old code');
  closeSync(opened);
  expect(readFileSync(join(folder, 'parts/client.js'), 'utf8')).toBe('new');
});

test('the build skips unchanged files, deletes stale ones and makes commands executable', () => {
  build({ 'same.js': 'a', 'old.js': 'b', 'kept.d.ts': 'c' });
  const { ino } = statSync(join(folder, 'same.js'));
  build({ 'same.js': 'a', 'main.js': '#!/usr/bin/env node' });
  expect(readdirSync(folder).toSorted()).toEqual(['kept.d.ts', 'main.js', 'same.js']);
  expect(statSync(join(folder, 'same.js')).ino).toBe(ino);
  expect(statSync(join(folder, 'main.js')).mode & 0o100).toBe(0o100);
});

test('only the declarations that an entry imports, directly or indirectly, are shipped', () => {
  build({
    'index.d.ts': "export { App } from './client/app.ts';\n/** @example import { add } from './tasks.ts'; */",
    'client/app.d.ts': 'import type { Name } from "../index.ts";\nexport type App = import("./options.ts").Options;',
    'client/options.d.ts': "import './globals.ts';\nimport type { z } from 'zod';",
    'client/globals.d.ts': '',
    'worker.d.ts': "import type { App } from './client/app.ts';",
  });
  expect(reachableDeclarations(folder, ['index.d.ts']).map(({ fileName }) => fileName)).toEqual([
    'index.d.ts',
    'client/app.d.ts',
    'client/options.d.ts',
    'client/globals.d.ts',
  ]);
});
