/** Runs one of the standalone check programs in test/compat against this checkout. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { isReleaseRun } from './release-run.ts';

const root = join(import.meta.dirname, '..', '..');

/** The folder in test/compat/data of each format, from format 1 on. The last is that of the latest release. */
export const DUMPS = [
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
  '36df844',
  'aee8393',
  'e0f87f7',
  'd6fb787',
].map((folder, index) => ({ format: index + 1, folder }));

/**
 * Returns the dumps to open with the check of what the formats `first` to `last` have added. A release run opens all
 * that have such data. Other runs open those of these formats, which are the oldest, and that of the latest release.
 */
export const dumpsFor = (first: number, last = first) =>
  DUMPS.filter(({ format }) => format >= first && (isReleaseRun || format <= last || format === DUMPS.length));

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
