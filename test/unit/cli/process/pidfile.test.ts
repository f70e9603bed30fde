import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import {
  existsSync,
  lstatSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { acquirePidfile, assertPidfileAvailable } from '../../../../src/cli/process/pidfile.ts';

let folder: string;
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'celeriac-pid-'));
});
afterAll(() => rmSync(folder, { recursive: true }));

const file = (name: string, text?: string): string => {
  const path = join(folder, name);
  if (text !== undefined) writeFileSync(path, text);
  return path;
};

test("a pidfile contains the pid in Celery's format, and is deleted on release", () => {
  const path = file('new.pid');
  const lock = acquirePidfile(path);
  expect(readdirSync(folder).filter((name) => name.startsWith('new.pid'))).toEqual(['new.pid']);
  expect(readFileSync(path, 'utf8')).toBe(`${process.pid}\n`);
  lock.release();
  lock.release();
  expect(existsSync(path)).toBe(false);
});

test('a pidfile that links to /dev/null locks nothing and is not deleted', () => {
  const path = file('null.pid');
  symlinkSync('/dev/null', path);
  const locks = [acquirePidfile(path), acquirePidfile(path)];
  for (const lock of locks) lock.release();
  assertPidfileAvailable(path);
  expect(existsSync(path)).toBe(true);
});

test('a symlinked pidfile stays a symlink, whether or not its target exists', () => {
  const link = file('link.pid');
  symlinkSync('behind.pid', link);
  for (const before of [undefined, '12']) {
    const path = file('behind.pid', before);
    const lock = acquirePidfile(link);
    expect(readFileSync(path, 'utf8')).toBe(`${process.pid}\n`);
    lock.release();
    expect([existsSync(path), lstatSync(link).isSymbolicLink()]).toEqual([false, true]);
  }
});

test('the pidfile of a running process is refused with exit code 73', () => {
  const path = file('held.pid', `${process.ppid}\n`);
  expect(() => acquirePidfile(path)).toThrow(
    expect.objectContaining({
      exitCode: 73,
      message: `ERROR: Pidfile (${path}) already exists.\nSeems we're already running? (pid: ${process.ppid})`,
    }),
  );
  expect(readFileSync(path, 'utf8')).toBe(`${process.ppid}\n`);
});

test.each([
  ['of a dead process', () => `${execFileSync('sh', ['-c', 'echo $$'], { encoding: 'utf8' }).trim()}\n`],
  ['with the current pid, as in a container', () => `${process.pid}\n`],
  ['cut short', () => '12'],
  ['with invalid content', () => 'hello\n'],
  ['empty', () => ''],
])('a stale pidfile is replaced: %s', (what, text) => {
  const path = file(`${what}.pid`, text());
  const lock = acquirePidfile(path);
  expect(readFileSync(path, 'utf8')).toBe(`${process.pid}\n`);
  lock.release();
});

test('release() keeps a pidfile that another process has overwritten', () => {
  const path = file('taken.pid');
  const lock = acquirePidfile(path);
  writeFileSync(path, '1\n');
  lock.release();
  expect(readFileSync(path, 'utf8')).toBe('1\n');
});

test('a pidfile in a missing directory fails with exit code 73', () => {
  expect(() => acquirePidfile(join(folder, 'no', 'such.pid'))).toThrow(
    expect.objectContaining({ exitCode: 73, message: expect.stringContaining('cannot write the pidfile') }),
  );
  expect(() => assertPidfileAvailable(folder)).toThrow(expect.objectContaining({ exitCode: 73 }));
});

(process.platform === 'linux' ? test : test.skip)('a pidfile that names a thread is stale', () => {
  const [thread] = readdirSync('/proc/self/task').filter((id) => id !== String(process.pid));
  const path = file('thread.pid', `${String(thread)}\n`);
  expect(thread).toBeDefined();
  acquirePidfile(path);
  expect(readFileSync(path, 'utf8')).toBe(`${process.pid}\n`);
});
