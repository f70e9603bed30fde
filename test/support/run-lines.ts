/** Parses the log that the tasks of test/fixtures/apps/limits.mjs write. */
import { readFileSync } from 'node:fs';

export interface Line {
  /** `+`: a run started. `-`: a run ended. `!`: written by the test, to record that the worker is dead. */
  readonly sign: string;
  readonly pid: string;
  readonly key: string;
  readonly at: number;
}

export function linesOf(log: string): Line[] {
  return readFileSync(log, 'utf8')
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => {
      const [sign = '', pid = '', key = '', at = ''] = line.split(' ');
      return { sign, pid, key, at: Number(at) };
    });
}

/** Returns the highest number of concurrent runs that any one key had. */
export function mostAtOnce(lines: readonly Line[]): number {
  const running = new Map<string, string[]>();
  let most = 0;
  for (const { sign, pid, key } of lines) {
    const pids = running.get(key) ?? [];
    if (sign === '!')
      for (const [each, own] of running)
        running.set(
          each,
          own.filter((one) => one !== pid),
        );
    else if (sign === '+') running.set(key, [...pids, pid]);
    else pids.splice(pids.indexOf(pid), 1);
    most = Math.max(most, running.get(key)?.length ?? 0);
  }
  return most;
}
