/** Runs one of the standalone check programs in test/compat against this checkout. */
import { execFile } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { isReleaseRun } from './release-run.ts';

const root = join(import.meta.dirname, '..', '..');

/** The folder in test/compat/data of each format, from format 1 on. */
export const DUMPS = readdirSync(join(root, 'test', 'compat', 'data'), { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .map(({ name }) => ({ format: Number(name.replace('format-', '')), folder: name }))
  .toSorted((a, b) => a.format - b.format);

/** Returns the dumps to open with the check of what the format `first` has added: all in a release run, or else the last two. */
export const dumpsFor = (first: number) =>
  (isReleaseRun ? DUMPS : DUMPS.slice(-2)).filter(({ format }) => format >= first);

/**
 * @param dump - the folder to open, for a check of stored data
 * @returns the last line of output, which counts the checked items
 * @throws an error that lists the failed items
 */
export async function runCheck(check: string, dump?: string): Promise<string> {
  const args = [join(root, 'test', 'compat', check), root];
  const env = { ...process.env, COMPAT_DUMPS: dump };
  const { stdout } = await promisify(execFile)(process.execPath, args, { env, maxBuffer: 2 ** 26 }).catch(
    (error: unknown) => {
      const { stdout: out, stderr } = error as { stdout: string; stderr: string };
      const broken = out.split('\n').filter((line) => !line.startsWith('whole '));
      throw new Error(`${broken.join('\n')}\n${stderr}`);
    },
  );
  return stdout.trimEnd().split('\n').at(-1) ?? '';
}
