import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  unlinkSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { openProcessLog } from '../../../src/cli/process/process-log.ts';
import { Celeriac } from '../../../src/app/app.ts';
import { ConfigError } from '../../../src/errors.ts';
import { createLogger, type Logger, type LogOptions, type RootLogger } from '../../../src/log.ts';
import { logLines } from '../../../src/log/celery-log-lines.ts';
import { asctime, supportsColor } from '../../../src/log/format.ts';
import { WatchedFile } from '../../../src/log/watched-file.ts';
import type { TaskLogger } from '../../../src/tasks/outcome/task-logger.ts';

const loggers: RootLogger[] = [];
afterEach(async () => {
  await Promise.all(loggers.splice(0).map((logger) => logger.close()));
});

function logTo(options: LogOptions = {}, isTTY = false): { logger: RootLogger; text: () => string } {
  const stream = Object.assign(new PassThrough(), { isTTY });
  const logger = createLogger({ level: 'debug', stream, ...options });
  loggers.push(logger);
  // Since Node.js 26 one call reads one line, not all of them.
  const chunks = function* (): Generator {
    for (let chunk: unknown; (chunk = stream.read()) !== null;) yield chunk;
  };
  return { logger, text: () => [...chunks()].join('') };
}

const STAMP = String.raw`\[\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3}`;

describe('log format', () => {
  test('lines are written as Celery writes them', () => {
    const { logger, text } = logTo();
    logger.info('Task tasks.add[1] received');
    logger.warn('careful');
    logger.critical('the end');
    expect(text()).toMatch(
      new RegExp(
        `^${STAMP}: INFO/MainProcess\\] Task tasks.add\\[1\\] received\n${STAMP}: WARNING/MainProcess\\] careful\n${STAMP}: CRITICAL/MainProcess\\] the end\n$`,
      ),
    );
  });

  test("a running task's logger writes name and id before the text", () => {
    const { logger, text } = logTo({ processName: 'Worker-3' });
    const task = logger.child({ task_name: 'tasks.add', task_id: 'abc' });
    task.info('half way');
    logger.info('Task x received', { task_name: 'tasks.add', task_id: 'abc' });
    expect(text()).toMatch(
      new RegExp(
        `^${STAMP}: INFO/Worker-3\\] tasks.add\\[abc\\]: half way\n${STAMP}: INFO/Worker-3\\] Task x received\n$`,
      ),
    );
  });

  test('an error follows the line with its stack and its cause', () => {
    const { logger, text } = logTo();
    logger.error('it failed', { error: new Error('outer', { cause: new TypeError('inner') }) });
    expect(text()).toMatch(/it failed\nError: outer\n\s+at .*\nCaused by: TypeError: inner\n/s);
  });

  test('an AggregateError is followed by its inner errors, also if it is a cause', () => {
    const { logger, text } = logTo();
    const error = new AggregateError([new Error('refused ::1:80')]);
    logger.error('it failed', { error });
    logger.error('it failed', { error: new TypeError('fetch failed', { cause: error }) });
    expect(text().match(/\nIncludes: Error: refused ::1:80\n/gu)).toHaveLength(2);
  });

  test('task names, ids and messages cannot inject log lines or terminal escape codes', () => {
    const forged = '\n[2026-12-17 00:00:00,000: INFO/MainProcess] audit: root cancel job x: done\x1b[2J\x9b2J\u2028';
    const { logger, text } = logTo();
    logger.info(logLines.taskReceived(`t${forged}`, `i${forged}`));
    logger.child({ task_name: `t${forged}`, task_id: `i${forged}` }).info(`log ${forged}`);
    const own = text();
    expect(own.split('\n')).toHaveLength(3);
    expect(own).toContain('\\x1b[2J\\x9b2J\\u2028');
    logger.info(`a sentence without a form of its own: ${forged}`, { error: new Error(`why ${forged}`) });
    const others = text();
    expect(others.split('\n').filter((line) => line.startsWith('['))).toHaveLength(1);
    for (const char of '\x1b\x9b\u2028') expect(own + others).not.toContain(char);
    const json = logTo({ format: 'json' });
    json.logger.info(`a ${forged}`);
    const line = json.text();
    expect(JSON.parse(line)).toMatchObject({ message: `a ${forged}` });
    for (const char of '\x1b\x9b') expect(line).not.toContain(char);
  });

  test('Python-style templates are supported, including field widths', () => {
    const { logger, text } = logTo({ format: '%(levelname)-8s|%(levelno)s|%(process)d|100%%|%(message)s' });
    logger.info('x');
    expect(text()).toBe(`INFO    |20|${process.pid}|100%|x\n`);
  });

  test('Python-only and custom placeholders print the log field of that name, or a dash', () => {
    const { logger, text } = logTo({ format: '%(filename)s:%(lineno)d %(request_id)s %(constructor)s|%(levelname)s' });
    logger.info('x');
    logger.child({ request_id: 'r\n1' }).info('x');
    expect(text()).toBe('-:- - -|INFO\n-:- r\\x0a1 -|INFO\n');
  });

  test('a mistyped name in a template is refused', () => {
    expect(() => createLogger({ format: '%(mesage)s' })).toThrow(ConfigError);
    expect(() => createLogger({ format: '%(levelnam)s' })).toThrow(
      '%(levelnam) is not known; did you mean %(levelname)?',
    );
  });

  test('JSON lines include the fields, even bigints, errors and cycles', () => {
    const { logger, text } = logTo({ format: 'json' });
    const loop: Record<string, unknown> = {};
    loop.self = loop;
    logger.child({ task_id: 'i' }).info('hello', { n: 1, big: 10n ** 20n, error: new Error('boom') });
    logger.warn('round', { loop });
    const [first, second] = text()
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as Record<string, unknown>);
    expect(first).toMatchObject({
      level: 'INFO',
      message: 'hello',
      task_id: 'i',
      n: 1,
      big: '100000000000000000000',
      process: 'MainProcess',
    });
    expect(String(first?.error)).toMatch(/^Error: boom\n/);
    expect(second).toMatchObject({ level: 'WARNING', message: 'round', loop: { self: '[circular]' } });
  });

  test('an error is logged with its stack and cause, in any argument position', () => {
    const error = new Error('no money', { cause: new TypeError('no bank') });
    const task = { task_name: 'tasks.pay', task_id: '1' };
    const whole = /Error: no money\\?\n\s+at .*Caused by: TypeError: no bank\\?\n\s+at /su;
    for (const format of ['json', '%(message)s']) {
      const { logger, text } = logTo({ format, taskFormat: format });
      const own: TaskLogger = logger.child(task);
      const ways = [[error], ['x', error], ['x', { error }], ['x', { why: error }], [error, { order: 1 }]] as const;
      for (const [message, fields] of ways) {
        own.error(message, fields);
        const line = text();
        const shown = format === 'json' ? Object.values(JSON.parse(line) as object).join('\n') : line;
        expect(shown.replaceAll('\\n', '\n')).toMatch(whole);
      }
    }
  });

  test("extra fields are appended to the message, except for Celery's standard task fields", () => {
    const { logger, text } = logTo({ format: '%(message)s|', taskFormat: '%(message)s|' });
    const task = logger.child({ task_name: 'tasks.pay', task_id: '1', correlation_id: '1' });
    task.info('paid');
    task.info('paid', { order: 17, by: 'Ann Lee', to: 'shop', tags: ['a'], none: undefined });
    task.info('forged', { by: '\n[2026\x9b' });
    logger.info('long', { body: '🙂'.repeat(5_000) });
    const [plain, named, forged, long] = text().split('\n');
    expect(plain).toBe('paid|');
    expect(named).toBe('paid order=17 by="Ann Lee" to=shop tags=["a"]|');
    expect(forged).toBe('forged by="\\n[2026\\x9b"|');
    expect(long).toMatch(/^long body="(🙂)+\.\.\.\|$/u);
  });

  test('an unprintable field does not hide other fields, and untyped calls do not throw', () => {
    const loop: Record<string, unknown> = {};
    loop.self = loop;
    const thrower = {
      toJSON: () => {
        throw new Error('no');
      },
    };
    for (const format of ['json', '%(message)s']) {
      const { logger, text } = logTo({ format, taskFormat: format });
      const task: TaskLogger = logger.child({ task_name: 't', task_id: '1' });
      task.warn('x', { loop, thrower, order: 17 });
      const line = text();
      if (format === 'json') {
        expect(JSON.parse(line)).toMatchObject({ loop: { self: '[circular]' }, thrower: '[unprintable]', order: 17 });
      } else expect(line).toBe('x loop={"self":"[circular]"} thrower="[unprintable]" order=17\n');
      for (const given of ['text', 5, null, ['a'], Symbol('s'), Object.create(null), loop]) task.info(given, given);
      expect(text().trim().split('\n')).toHaveLength(7);
    }
  });

  test('asctime formats a timestamp in local time', () => {
    const date = new Date(2026, 10, 22, 1, 12, 21, 7);
    expect(asctime(date.getTime())).toBe('2026-11-22 01:12:21,007');
    expect(asctime(date.getTime() + 993)).toBe('2026-11-22 01:12:22,000');
  });
});

describe('log levels', () => {
  test('task loggers have a separate level', () => {
    const { logger, text } = logTo({ level: 'warning', taskLevel: 'debug' });
    const task = logger.child({ task_name: 'tasks.add', task_id: '1' });
    task.debug('seen');
    logger.info('unseen');
    expect([task.isEnabled('debug'), logger.isEnabled('info')]).toEqual([true, false]);
    expect(text()).toMatch(/tasks\.add\[1\]: seen\n$/u);
    expect(() => createLogger({ taskLevel: 'loud' })).toThrow(ConfigError);
  });

  test('lines below the level are dropped, whether it is given by name or by number', () => {
    for (const level of ['WARNING', 'warning', 30] as const) {
      const { logger, text } = logTo({ level });
      logger.info('no');
      logger.warn('yes');
      expect(text()).toMatch(/yes\n$/);
      expect(text()).not.toContain('no');
      expect([logger.isEnabled('info'), logger.isEnabled('warn')]).toEqual([false, true]);
    }
  });

  test('FATAL is an alias for CRITICAL', () => {
    const { logger } = logTo({ level: 'fatal' });
    expect([logger.isEnabled('error'), logger.isEnabled('critical')]).toEqual([false, true]);
  });

  test('a level change applies to child loggers', () => {
    const { logger } = logTo({ level: 'error' });
    const child = logger.child({ a: 1 });
    logger.setLevel('debug');
    expect(child.isEnabled('debug')).toBe(true);
  });

  test('an unknown level is rejected with a list of the valid levels', () => {
    expect(() => createLogger({ level: 'loud' as 'debug' })).toThrow(/unknown log level "loud" \(known: DEBUG/);
  });

  test('a disabled log call does not read its fields', () => {
    const { logger } = logTo({ level: 'error' });
    const poisoned = Object.defineProperty({}, 'x', { enumerable: true, get: () => expect(true).toBe(false) });
    logger.debug('never', poisoned);
  });
});

describe('colour', () => {
  test('lines are coloured by level only on a terminal', () => {
    const saved = { NO_COLOR: process.env.NO_COLOR, TERM: process.env.TERM };
    delete process.env.NO_COLOR;
    process.env.TERM = 'xterm';
    try {
      const terminal = logTo({}, true);
      terminal.logger.error('red');
      terminal.logger.info('plain');
      // oxlint-disable-next-line no-control-regex -- colours are control characters
      expect(terminal.text()).toMatch(/^\x1b\[1;31m\[.*red\x1b\[0m\n\[.*plain\n$/);
      const piped = logTo();
      piped.logger.error('red');
      expect(piped.text()).not.toContain('\x1b');
      const refused = logTo({ color: false }, true);
      refused.logger.error('red');
      expect(refused.text()).not.toContain('\x1b');
    } finally {
      Object.assign(process.env, saved);
      if (saved.NO_COLOR === undefined) delete process.env.NO_COLOR;
      if (saved.TERM === undefined) delete process.env.TERM;
    }
  });

  test.each([
    [{ isTTY: true }, {}, true],
    [{ isTTY: true }, { NO_COLOR: '1' }, false],
    [{ isTTY: true }, { NO_COLOR: '' }, true],
    [{ isTTY: true }, { TERM: 'dumb' }, false],
    [{}, {}, false],
  ])('supportsColor for the stream %j and environment %j returns %s', (stream, env, wanted) =>
    expect(supportsColor(stream, env)).toBe(wanted),
  );
});

describe('log file', () => {
  test('lines are appended, and the path is reopened after the file is moved', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'celeriac-log-'));
    try {
      const file = join(directory, 'w.log');
      const logger = createLogger({ file, level: 'info' });
      logger.info('one');
      renameSync(file, `${file}.1`);
      logger.info('two');
      await logger.close();
      await logger.close();
      expect(readFileSync(`${file}.1`, 'utf8')).toMatch(/one\n$/);
      expect(readFileSync(file, 'utf8')).toMatch(/^\[.*two\n$/);
      const again = createLogger({ file, level: 'info' });
      again.info('three');
      await again.close();
      expect(readFileSync(file, 'utf8')).toMatch(/two\n.*three\n$/);
    } finally {
      rmSync(directory, { recursive: true });
    }
  });

  test('a relative path is unaffected by a later chdir', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'celeriac-log-'));
    const before = process.cwd();
    try {
      process.chdir(directory);
      const logger = createLogger({ file: 'w.log', level: 'info' });
      process.chdir(before);
      logger.info('one');
      await logger.close();
      expect(readFileSync(join(directory, 'w.log'), 'utf8')).toMatch(/one\n$/);
    } finally {
      process.chdir(before);
      rmSync(directory, { recursive: true });
    }
  });

  (existsSync('/dev/full') ? test : test.skip)('a full disk is reported once, and so is the recovery', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'celeriac-log-'));
    try {
      const path = join(directory, 'w.log');
      symlinkSync('/dev/full', path);
      const told: string[] = [];
      const file = new WatchedFile(path, {}, (text) => told.push(text));
      file.write('one\n');
      file.write('two\n');
      expect(told).toEqual([expect.stringMatching(/w\.log cannot be written, .* ENOSPC/u)]);
      unlinkSync(path);
      file.write('three\n');
      expect(told.slice(1)).toEqual([expect.stringMatching(/written again; 2 lines are lost$/u)]);
      expect(readFileSync(path, 'utf8')).toBe('three\n');
      await file.finish();
    } finally {
      rmSync(directory, { recursive: true });
    }
  });

  test('no line is lost to a rotation that deletes the old file at once, or whose new file cannot be opened yet', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'celeriac-log-'));
    try {
      const path = join(directory, 'w.log');
      const file = new WatchedFile(path);
      file.write('one\n');
      renameSync(path, `${path}.1`);
      mkdirSync(path);
      file.write('two\n');
      expect(readFileSync(`${path}.1`, 'utf8')).toBe('one\ntwo\n');
      for (const old of [path, `${path}.1`]) rmSync(old, { recursive: true });
      file.write('three\n');
      expect(readFileSync(path, 'utf8')).toBe('three\n');
      await file.finish();
    } finally {
      rmSync(directory, { recursive: true });
    }
  });

  test('a file that cannot be written is refused at once', () => {
    expect(() => createLogger({ file: '/nonexistent/dir/w.log' })).toThrow(
      /cannot write the log file "\/nonexistent\/dir\/w.log": the folder \/nonexistent\/dir does not exist/,
    );
  });
});

describe('rotation by size', () => {
  let directory: string;
  let file: string;
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'celeriac-log-'));
    file = join(directory, 'w.log');
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  const open = (options: LogOptions): RootLogger => logTo({ file, format: '%(message)s', ...options }).logger;
  const files = (): Record<string, string> =>
    Object.fromEntries(readdirSync(directory).map((name) => [name, readFileSync(join(directory, name), 'utf8')]));

  test('keeps the newest files, counts bytes, and has written each line when the call returns', () => {
    const logger = open({ maxBytes: 8, backupCount: 2 });
    for (const line of ['one', 'two', 'six', 'ten', 'äö', 'üß', 'a']) logger.info(line);
    expect(files()).toEqual({ 'w.log': 'üß\na\n', 'w.log.1': 'äö\n', 'w.log.2': 'six\nten\n' });
  });

  test('counts existing file content, and writes an oversized line to its own file', () => {
    open({}).info('earlier');
    const logger = open({ maxBytes: 10 });
    for (const line of ['longer than ten', 'next']) logger.info(line);
    expect(files()).toEqual({ 'w.log': 'next\n', 'w.log.1': 'longer than ten\n', 'w.log.2': 'earlier\n' });
  });

  test('workers that share a file keep it within its size', () => {
    const workers = [open({ maxBytes: 8 }), open({ maxBytes: 8 })];
    for (const [i, line] of ['one', 'two', 'six', 'ten'].entries()) workers[i % 2]?.info(line);
    expect(files()).toEqual({ 'w.log': 'six\nten\n', 'w.log.1': 'one\ntwo\n' });
  });

  test('two workers that share a file lose no line', () => {
    const workers = [open({ maxBytes: 100, backupCount: 99 }), open({ maxBytes: 100, backupCount: 99 })];
    const lines = Array.from({ length: 400 }, (_, i) => `line ${i}`);
    for (const [i, line] of lines.entries()) workers[i % 2]?.info(line);
    expect(Object.keys(files()).length).toBeGreaterThan(10);
    expect(Object.values(files()).join('').trim().split('\n').toSorted()).toEqual(lines.toSorted());
  });

  test('a file that cannot be rotated keeps growing, and the error is reported once', async () => {
    mkdirSync(`${file}.1`);
    const told: string[] = [];
    const output = new WatchedFile(file, { maxBytes: 4, backupCount: 1 }, (text) => told.push(text));
    for (const line of ['one\n', 'two\n', 'six\n']) output.write(line);
    await output.finish();
    expect(readFileSync(file, 'utf8')).toBe('one\ntwo\nsix\n');
    expect(told).toEqual([expect.stringMatching(/w\.log cannot be rotated, .* EISDIR/u)]);
  });

  test('follows celeriacLogMaxBytes and celeriacLogBackupCount', async () => {
    const settings = { celeriacLogMaxBytes: 4, celeriacLogBackupCount: 1, workerLogFormat: '%(message)s' };
    const logger = await openProcessLog(new Celeriac('x', settings).config, { loglevel: 'info', color: false }, file);
    for (const line of ['one', 'two', 'six']) logger.info(line);
    await logger.close();
    expect(files()).toEqual({ 'w.log': 'six\n', 'w.log.1': 'two\n' });
  });
});

test("a field never replaces a JSON line's own, and the methods work unbound", () => {
  const { logger, text } = logTo({ format: 'json' });
  const log: { error: Logger['error'] } = logger.child({ level: 'gold' });
  const { error } = log;
  error('the payment failed', { message: 'card declined', time: 3, pid: 'p-1', process: 'billing' });
  expect(JSON.parse(text())).toEqual({
    time: expect.stringMatching(/Z$/u),
    level: 'ERROR',
    process: 'MainProcess',
    pid: process.pid,
    message: 'the payment failed',
    'fields.time': 3,
    'fields.level': 'gold',
    'fields.process': 'billing',
    'fields.pid': 'p-1',
    'fields.message': 'card declined',
  });
});

test("a field never replaces the fields of the line's task", () => {
  const { logger, text } = logTo({ format: 'json' });
  logger.child({ task_id: '1', task_name: 'pay' }).error('failed', { task_id: '2', task_name: 'mail' });
  expect(JSON.parse(text())).toMatchObject({
    task_id: '1',
    task_name: 'pay',
    'fields.task_id': '2',
    'fields.task_name': 'mail',
  });
});
