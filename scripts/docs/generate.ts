/*
 * Writes the pages of the manual that are made from the code. With --check, it lists those that are stale instead, and
 * exits with 1 if there are any. In both modes, it exits with 1 if a public name has no doc comment.
 *
 * Usage: npm run docs -- [--check]
 */
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { apiDocuments } from './api-documents.ts';
import { commandsDocument } from './commands-document.ts';
import { llmsDocument } from './llms-document.ts';
import { settingsDocument } from './settings-document.ts';
import { taskOptionsDocument } from './task-options-document.ts';

/** This folder contains only generated pages. */
const API = 'docs/reference/api';

const inRoot = (path: string): string => join(import.meta.dirname, '..', '..', path);
const textOf = (path: string): string | undefined =>
  existsSync(inRoot(path)) ? readFileSync(inRoot(path), 'utf8') : undefined;

const api = await apiDocuments();
if (!api.isValid) {
  process.stdout.write('The API reference is incomplete: write the doc comments named above, or tag them @internal\n');
  process.exitCode = 1;
}

const pages = new Map([
  ['llms.txt', llmsDocument(readFileSync(inRoot('docs/README.md'), 'utf8'))],
  ['docs/settings.md', settingsDocument()],
  ['docs/reference/task-options.md', taskOptionsDocument()],
  ['docs/reference/commands.md', await commandsDocument()],
  ...[...api.pages].map(([name, text]) => [`${API}/${name}`, text] as const),
]);
const paths = new Set([...pages.keys(), ...readdirSync(inRoot(API)).map((name) => `${API}/${name}`)]);

for (const path of paths) {
  const text = pages.get(path);
  if (text === textOf(path)) continue;
  if (process.argv.includes('--check')) {
    process.stdout.write(`${path} is stale: run npm run docs\n`);
    process.exitCode = 1;
  } else if (text === undefined) rmSync(inRoot(path));
  else writeFileSync(inRoot(path), text);
}
