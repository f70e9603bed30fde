import { afterAll, beforeAll, expect, test } from '@jest/globals';
import {
  chmodSync,
  chownSync,
  lstatSync,
  mkdtempSync,
  readFileSync,
  readdirSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { replaceFile } from '../../../../src/util/system/replace-file.ts';

let folder: string;

beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'celeriac-replace-'));
});
afterAll(() => rmSync(folder, { recursive: true }));

test('replaceFile writes to a device instead of replacing it', () => {
  // Use a symlink, so that a bug cannot replace /dev/null itself.
  const path = join(folder, 'null');
  symlinkSync('/dev/null', path);
  replaceFile(path, 'text');
  expect(lstatSync(path).isSymbolicLink()).toBe(true);
  expect(readFileSync(path, 'utf8')).toBe('');
});

test('replaceFile keeps a symlink and updates its target', () => {
  const [file, link] = [join(folder, 'file'), join(folder, 'link')];
  writeFileSync(file, 'old');
  symlinkSync(file, link);
  replaceFile(link, 'new');
  expect(lstatSync(link).isSymbolicLink()).toBe(true);
  expect(readFileSync(file, 'utf8')).toBe('new');
  rmSync(file);
  replaceFile(link, 'new');
  expect(lstatSync(link).isSymbolicLink()).toBe(true);
  expect(readFileSync(file, 'utf8')).toBe('new');
  expect(readdirSync(folder).filter((name) => name.endsWith('.tmp'))).toEqual([]);
});

test('replaceFile keeps the owner and mode, and creates new files with mode 600', () => {
  const file = join(folder, 'shared');
  replaceFile(file, 'old');
  expect(statSync(file).mode & 0o777).toBe(0o600);
  chmodSync(file, 0o664);
  if (process.getuid?.() === 0) chownSync(file, 1234, 1235);
  const { uid, gid } = statSync(file);
  replaceFile(file, 'new');
  expect(readFileSync(file, 'utf8')).toBe('new');
  expect(statSync(file)).toMatchObject({ uid, gid });
  expect(statSync(file).mode & 0o777).toBe(0o664);
});
