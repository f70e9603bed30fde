import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { RunsFile, type StoredRuns } from '../../../src/beat/runs-file.ts';
import { readSchedule } from '../../../src/beat/schedules/read-schedule.ts';
import { ConfigError } from '../../../src/errors.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';

let root: string;
beforeAll(() => {
  root = mkdtempSync(join(tmpdir(), 'celeriac-beat-'));
});
afterAll(() => rmSync(root, { recursive: true }));

const folder = (): string => mkdtempSync(join(root, 'x'));
const kept: StoredRuns = { zone: 'Europe/Rome', runs: new Map([['__proto__', { lastRunAt: 5, totalRunCount: 1 }]]) };

test('the schedule file round-trips entries with any name', () => {
  const path = join(folder(), 'schedule');
  new RunsFile(path, keepingLogger()).create(kept);
  expect(new RunsFile(path, keepingLogger()).read()).toEqual(kept);
});

test.each([
  ['truncated JSON', '{"format":"celeriac-beat","zone":"UT'],
  ['invalid fields', '{"format":"celeriac-beat","entries":{}}'],
  ['nothing but zeros', '\0\0\0'],
])('a schedule file with %s is renamed to a backup, with its content intact', (_what, text) => {
  const inside = folder();
  const path = join(inside, 'schedule');
  const log: string[] = [];
  for (const aside of ['schedule.damaged', 'schedule.damaged-1']) {
    writeFileSync(path, text);
    expect(new RunsFile(path, keepingLogger(log)).read()).toBeNull();
    expect(readFileSync(join(inside, aside), 'utf8')).toBe(text);
  }
  expect(readdirSync(inside)).toHaveLength(2);
  expect(log).toHaveLength(2);
});

test.each(['{"zone":"UTC","entries":{}}', 'broker_url: redis://h\n'])(
  'an unrelated file at the schedule path is rejected and left unchanged: %j',
  (text) => {
    const path = join(folder(), 'settings');
    writeFileSync(path, text);
    const read = (): unknown => new RunsFile(path, keepingLogger()).read();
    expect(read).toThrow(ConfigError);
    expect(read).toThrow(`${path} is not a beat schedule file and was left unchanged`);
    expect(readFileSync(path, 'utf8')).toBe(text);
  },
);

test('a schedule file with a byte order mark and CRLF line endings is read', () => {
  const path = join(folder(), 'schedule');
  new RunsFile(path, keepingLogger()).create(kept);
  writeFileSync(
    path,
    `\uFEFF${JSON.stringify(JSON.parse(readFileSync(path, 'utf8')), null, 2).replace(/\n/gu, '\r\n')}`,
  );
  expect(new RunsFile(path, keepingLogger()).read()).toEqual(kept);
});

test('an empty schedule file resets all schedules, with a warning', () => {
  const path = join(folder(), 'schedule');
  const log: string[] = [];
  writeFileSync(path, '');
  expect(new RunsFile(path, keepingLogger(log)).read()).toBeNull();
  expect(log).toEqual([`WARNING beat: ${path} is empty, and is treated as missing`]);
  expect(readFileSync(path, 'utf8')).toBe('');
});

test('an entry with an invalid last run time is dropped', () => {
  const path = join(folder(), 'schedule');
  const runs = new Map([1, 1e300].map((lastRunAt) => [String(lastRunAt), { lastRunAt, totalRunCount: 1 }]));
  new RunsFile(path, keepingLogger()).create({ zone: 'UTC', runs });
  expect([...(new RunsFile(path, keepingLogger()).read()?.runs.keys() ?? [])]).toEqual(['1']);
});

test.each([
  ['gdbm', Buffer.from([0xcf, 0x9a, 0x57, 0x13, 0, 0x10, 0, 0])],
  ['gdbm of another byte order', Buffer.from([0x13, 0x57, 0x9a, 0xce])],
  ['dbm.sqlite3', Buffer.from('SQLite format 3\0')],
])("a file of Python's beat (%s) is refused and left alone", (_what, bytes) => {
  const path = join(folder(), 'schedule');
  writeFileSync(path, bytes);
  const read = (): unknown => new RunsFile(path, keepingLogger()).read();
  expect(read).toThrow(ConfigError);
  expect(read).toThrow("is the schedule of Python's beat");
  expect(readFileSync(path)).toEqual(bytes);
});

test('beat warns if a Python schedule file exists next to its own', () => {
  const path = join(folder(), 'schedule');
  writeFileSync(`${path}.dat`, '');
  const log: string[] = [];
  expect(new RunsFile(path, keepingLogger(log)).read()).toBeNull();
  expect(log).toEqual([expect.stringMatching(/^WARNING beat: .*schedule\.dat is the schedule of Python's beat/)]);
});

test('an unwritable schedule path throws at startup, and later write failures are logged once', () => {
  const path = join(folder(), 'missing', 'schedule');
  const log: string[] = [];
  const file = new RunsFile(path, keepingLogger(log));
  expect(() => file.create(kept)).toThrow(ConfigError);
  file.save(kept);
  file.save(kept);
  expect(log).toEqual([`ERROR beat: cannot write ${path}`]);
});

test('beat logs once that another beat uses the same schedule file', () => {
  const path = join(folder(), 'schedule');
  const log: string[] = [];
  const [first, second] = [new RunsFile(path, keepingLogger(log)), new RunsFile(path, keepingLogger(log))];
  const after = (lastRunAt: number): StoredRuns => ({
    zone: 'UTC',
    runs: new Map([['a', { lastRunAt, totalRunCount: 1 }]]),
  });
  first.create(after(1));
  first.save(after(2));
  expect(log).toEqual([]);
  second.create(after(2));
  second.save(after(3));
  first.save(after(4));
  second.save(after(5));
  first.save(after(6));
  const told = `WARNING beat: another beat writes to ${path}, too. Give each its own file (-s)`;
  expect(log).toEqual([told, told]);
});

test('a stored schedule does not replace the definition in 1.0.0, and is also read under the name that 1.1.0 gives it', () => {
  const path = join(folder(), 'schedule');
  const schedule = readSchedule(60, 'schedule');
  const file = new RunsFile(path, keepingLogger());
  file.create({ zone: 'UTC', runs: new Map([['tick', { lastRunAt: 5, totalRunCount: 1, schedule }]]) });
  const text = readFileSync(path, 'utf8');
  const { entries } = JSON.parse(text) as { entries: { tick: object } };
  expect(Object.keys(entries.tick)).toEqual(['lastRunAt', 'totalRunCount', 'lastSchedule']);
  for (const stored of [text, text.replace('lastSchedule', 'schedule')]) {
    writeFileSync(path, stored);
    expect(file.read()?.runs.get('tick')?.schedule?.toJSON()).toEqual(schedule.toJSON());
  }
});
