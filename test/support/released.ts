/** A released version beside today's: its sources from the history, built into the cache as the compiler would build them. */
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
import ts from 'typescript';

const root = join(import.meta.dirname, '..', '..');
const run = promisify(execFile);

/** The commits that count as released, the oldest first. */
export const RELEASES = ['b8a4c1d', '04f51eb', 'a1af68a'] as const;

/** Why the history cannot give the commit, as in a shallow clone or a tarball; undefined where it can. */
export async function whyNotReleased(commit: string): Promise<string | undefined> {
  try {
    await run('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: root });
    return undefined;
  } catch {
    return `the history here does not reach back to ${commit}`;
  }
}

/** Its folder, as an installed package: with `dist/` and the packages of today. */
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
  // Complete or not there: another run may build it at the same time.
  if (!existsSync(folder)) renameSync(draft, folder);
  return folder;
}

/** File by file, without types: those were checked when it was released. */
function compile(from: string, to: string): void {
  const compilerOptions = {
    target: ts.ScriptTarget.ES2023,
    module: ts.ModuleKind.ESNext,
    verbatimModuleSyntax: true,
    rewriteRelativeImportExtensions: true,
  };
  for (const name of readdirSync(from, { recursive: true, encoding: 'utf8' })) {
    const path = join(from, name);
    if (name.endsWith('.d.ts')) continue;
    if (name.endsWith('.ts')) {
      const { outputText } = ts.transpileModule(readFileSync(path, 'utf8'), { fileName: path, compilerOptions });
      const target = join(to, name.replace(/\.ts$/, '.js'));
      mkdirSync(dirname(target), { recursive: true });
      writeFileSync(target, outputText);
    } else if (name.includes('.')) cpSync(path, join(to, name));
  }
}
