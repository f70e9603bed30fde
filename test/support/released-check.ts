/** Runs one of the standalone check programs in test/compat against this checkout. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { CHECKED_RELEASES } from './released.ts';

const root = join(import.meta.dirname, '..', '..');

/**
 * @returns the last line of output, which counts the checked items
 * @throws an error that lists the failed items
 */
export async function runCheck(check: string, releases: readonly string[] = CHECKED_RELEASES): Promise<string> {
  const args = [join(root, 'test', 'compat', check), root];
  const env = { ...process.env, COMPAT_RELEASES: releases.join(',') };
  const { stdout } = await promisify(execFile)(process.execPath, args, { env, maxBuffer: 2 ** 26 }).catch(
    (error: unknown) => {
      const { stdout: out, stderr } = error as { stdout: string; stderr: string };
      const broken = out.split('\n').filter((line) => !line.startsWith('whole '));
      throw new Error(`${broken.join('\n')}\n${stderr}`);
    },
  );
  return stdout.trimEnd().split('\n').at(-1) ?? '';
}
