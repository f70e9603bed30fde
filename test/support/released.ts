/** Builds the previous release from Git history into .cache, so that tests can run it beside the current code. */
import { describe, test } from '@jest/globals';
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
import { basename, dirname, join } from 'node:path';
import { promisify } from 'node:util';

const root = join(import.meta.dirname, '..', '..');
const run = promisify(execFile);

/** The commit of 2.0.0. An older release may only write data for a test, and must stop before another process starts. */
export const RELEASE = '07ac3038';
/** The commit of 1.4.6, which writes format 15. */
export const FORMAT_15 = 'f9f2159';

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

const isAvailable = (await whyNotReleased(RELEASE, FORMAT_15)) === undefined;
export const testWithRelease = isAvailable ? test : test.skip;
export const describeWithRelease = isAvailable ? describe : describe.skip;

/** Copies an app's module to where `celeriac` is the released package. Returns the options for `startWorker`. */
export async function releasedApp(module: string, commit = RELEASE): Promise<{ checkout: string; app: string }> {
  const checkout = await releasedCheckout(commit);
  const app = join(checkout, basename(module));
  // Another process may be loading an earlier copy.
  const draft = `${app}.${process.pid}`;
  cpSync(module, draft);
  renameSync(draft, app);
  return { checkout, app };
}

/**
 * Returns the folder of a release, built on first use. Like an installed package it has `dist/`, but it uses the
 * current node_modules.
 */
export async function releasedCheckout(commit = RELEASE): Promise<string> {
  const folder = join(root, '.cache', 'released', commit);
  if (!existsSync(folder)) await build(commit, folder);
  // An older release only writes some data, for which it loads few of its packages.
  if (commit !== RELEASE) return folder;
  const { dependencies } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as { dependencies: object };
  const missing = Object.keys(dependencies).filter((name) => !existsSync(join(root, 'node_modules', name)));
  if (missing.length > 0)
    throw new Error(`Release ${commit} needs ${missing.join(', ')}. Add each to devDependencies.`);
  return folder;
}

async function build(commit: string, folder: string): Promise<void> {
  mkdirSync(dirname(folder), { recursive: true });
  const draft = mkdtempSync(`${folder}-`);
  const archive = join(draft, 'sources.tar');
  await run('git', ['archive', '--output', archive, commit, 'src', 'package.json'], { cwd: root });
  await run('tar', ['xf', archive], { cwd: draft });
  rmSync(archive);
  compile(join(draft, 'src'), join(draft, 'dist'));
  symlinkSync(join(root, 'node_modules'), join(draft, 'node_modules'), 'dir');
  // Rename last, so that a concurrent test run never sees a partial build.
  if (existsSync(folder)) rmSync(draft, { recursive: true });
  else renameSync(draft, folder);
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
