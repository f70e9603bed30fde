/** Each file that a source comment names exists, relative to the comment's folder or a folder above it. */
import { expect, test } from '@jest/globals';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const root = join(import.meta.dirname, '..', '..');
const COMMENTS = /\/\*[^]*?\*\/|(?<=^|\s)\/\/ .*/gm;
const FILES = /(?<![\w./*<-])(?:[\w-]+\/)*[\w-]+\.(?:ts|mjs)\b/g;

/** The folders from the file's own up to the root. */
function foldersAbove(file: string): string[] {
  const folder = dirname(file);
  return folder === '.' ? [folder] : [folder, ...foldersAbove(folder)];
}

test('every file that a source comment names exists', () => {
  const sources = readdirSync(join(root, 'src'), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => join('src', name));
  const named = sources.flatMap((file) => {
    const comments = readFileSync(join(root, file), 'utf8').match(COMMENTS) ?? [];
    return [...comments.join('\n').matchAll(FILES)].map(([name]) => ({ file, name }));
  });
  expect(named.length).toBeGreaterThan(50);
  const missing = named.filter(
    ({ file, name }) => !foldersAbove(file).some((folder) => existsSync(join(root, folder, name))),
  );
  expect(missing).toEqual([]);
});
