/** Builds a released version from Git history into .cache, so that tests can run it beside the current code. */
import { transformSync } from '@swc/core';
import { execFile } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { isReleaseRun } from './release-run.ts';

const root = join(import.meta.dirname, '..', '..');
const run = promisify(execFile);

/** The commits that count as released, the oldest first. */
export const RELEASES = [
  'b8a4c1d',
  '04f51eb',
  'a1af68a',
  'cd553b5',
  'a89ae09',
  'ffc54dd',
  'b2a4dc2',
  'd65e2d8',
  '054f7bd',
  'e7a9ab2',
  '41e1299',
  '01a772f',
  '654ddc0',
  '36df844',
  'aee8393',
  '07fcdbf',
  '210d1b5',
  '5f8d5bc',
  '3c9c303',
  '6c929cf',
  'e0f87f7',
] as const;

/** The releases that this run checks: all before a release, and otherwise the last two. */
export const CHECKED_RELEASES = RELEASES.slice(isReleaseRun ? 0 : -2);

/** Returns the checked releases that have a feature which came with `first`. */
export const releasesSince = (first: (typeof RELEASES)[number]) =>
  CHECKED_RELEASES.filter((commit) => RELEASES.indexOf(commit) >= RELEASES.indexOf(first));

/** Returns why a commit is unavailable (as in a shallow clone or a tarball), or undefined if all are available. */
export async function whyNotReleased(...commits: string[]): Promise<string | undefined> {
  for (const commit of commits) {
    try {
      await run('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: root });
    } catch {
      return `the history here does not reach back to ${commit}`;
    }
  }
  return undefined;
}

/**
 * Returns the folder of a release, built on first use. Like an installed package it has `dist/`, but it uses the
 * current node_modules.
 */
export async function releasedCheckout(commit: string): Promise<string> {
  const folder = join(root, '.cache', 'released', commit);
  if (existsSync(folder)) return folder;
  mkdirSync(dirname(folder), { recursive: true });
  const draft = mkdtempSync(`${folder}-`);
  const archive = join(draft, 'sources.tar');
  await run('git', ['archive', '--output', archive, commit, 'src', 'package.json'], { cwd: root });
  await run('tar', ['xf', archive], { cwd: draft });
  rmSync(archive);
  compile(join(draft, 'src'), join(draft, 'dist'));
  symlinkSync(join(root, 'node_modules'), join(draft, 'node_modules'), 'dir');
  // Rename last, so that a concurrent test run never sees a partial build.
  if (!existsSync(folder)) renameSync(draft, folder);
  return folder;
}

/** Transpiles each file without type checking. The types were checked at release time. */
function compile(from: string, to: string): void {
  // Not written in the call, because swc's types lack the last option.
  const jsc = {
    parser: { syntax: 'typescript' },
    target: 'es2023',
    transform: { verbatimModuleSyntax: true },
    rewriteRelativeImportExtensions: true,
  } as const;
  for (const name of readdirSync(from, { recursive: true, encoding: 'utf8' })) {
    const path = join(from, name);
    if (name.endsWith('.d.ts')) continue;
    if (name.endsWith('.ts')) {
      const { code } = transformSync(readFileSync(path, 'utf8'), { swcrc: false, jsc });
      const target = join(to, name.replace(/\.ts$/, '.js'));
      mkdirSync(dirname(target), { recursive: true });
      writeFileSync(target, code);
    } else if (name.includes('.')) cpSync(path, join(to, name));
  }
}
