import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { loadSettings } from '../../../src/client/load-settings.ts';
import { sourceOf } from '../../../src/config/sources.ts';
import { ConfigError } from '../../../src/errors.ts';

let cwd: string;
beforeAll(() => {
  cwd = mkdtempSync(join(tmpdir(), 'celeriac-settings-'));
  const files: Record<string, string | Buffer> = {
    'CAPITALS.JSON': '{ "task_acks_late": true }',
    'utf-16.yaml': Buffer.from('\uFEFFtask_default_queue: grüße\r\n', 'utf16le'),
    'utf-16-be.json': Buffer.from('\uFEFF{ "task_default_queue": "grüße" }', 'utf16le').swap16(),
    'unmarked.json': Buffer.from('{ "task_acks_late": true }', 'utf16le'),
    'latin-1.yaml': Buffer.from('task_acks_late: true\ntask_default_queue: grüße\n', 'latin1'),
    'words.yml': 'task_acks_late: yes\ntask_ignore_result: Off\ntask_default_queue: "on"\n',
    'settings.toml': 'task_acks_late = true',
    'twice-lenient.json': '{ timezone: "UTC",\n timezone: "CET" }',
    'factory.cjs': 'exports.default = () => ({ timezone: "UTC" });',
    '.env': 'CELERY_TASK_ACKS_LATE=1',
    'settings.conf': 'task_acks_late = true',
    'plain.json': '\uFEFF{ "task_acks_late": true, "resultExpires": 5 }',
    'shared.yaml': 'task_routes:\n  a: &mails {queue: mails}\n  b: {<<: *mails, priority: 3}\n',
    'scalars.yaml': 'a: [1_000, "1:30", 1e3, n, 1234567890123456789]\n',
    'time.yaml': 'beat_schedule:\n  report: {task: a, schedule: 10:30}\n',
    'octal.yaml': 'worker_umask: 022\n',
    'plain.yaml': 'task_acks_late: true\ntask_routes:\n  feed.*: {queue: feeds}\n',
    'names.json': '{ task_acks_late: true }',
    'bad.json': '{ "task_acks_late": late }',
    'secret.json': '{\n  "result_expires": 5,\n  "broker_url": redis://:hunter2@h\n}',
    'comma.json': '{\n  "broker_url": "redis://:a@h",\n}',
    'commas.json': '{\n  "broker_url": "redis://:hunter2@h",,\n}',
    'secret.yaml': 'result_expires: 5\nbroker_url: redis://:hunter2@h: 1\n',
    'equals.yaml': 'broker_url = redis://:hunter2@h\n',
    'blanks.yaml': 'task_acks_late:\u00A0true\r\n',
    'list.json': '[1]',
    'old-mac.yaml': 'task_acks_late: true\rresult_expires: 5\r',
    'comments.yaml': '# task_acks_late: true\n',
    'empty.yaml': '\n',
    'python.json': '{\n  "result_expires": 5,\n  "task_acks_late": True\n}',
    'quotes.json': "{ 'result_expires': 5 }",
    'fenced.yaml': '```yaml\ntask_acks_late: true\n```\n',
    'tabs.yaml': 'task_routes:\n\tmail:\n\t\tqueue: mails\n',
    'fenced.json': '```json\n{}\n```\n',
    'alias.yaml': 'imports: [*.tasks]\n',
    'twice.yaml': 'a: &a {b: 1}\nc: {<<: *a, b: 2}\na:\n  b: 3\n',
    'remark.json': '{\n  // an hour\n  "result_expires": 3600\n}',
    'star.yaml': 'task_routes:\n  *.mail: mails\n',
    'percent.yaml': 'worker_log_format: %(message)s\n',
    'twice.json': '{\n  "a": {"b": [{"b": 1}], "b": 1},\n  "c": "\\"a\\": {",\n  "a" : 2\n}',
    'proj/settings.cjs': 'module.exports = { task_acks_late: true, helper() {}, CELERY_TIMEZONE: "UTC" };',
    'celeryconfig.py': 'task_acks_late = True',
    'node_modules/our-settings/package.json': '{ "main": "main.cjs" }',
    'node_modules/our-settings/main.cjs': 'exports.nested = { deep: { task_acks_late: true } };',
    'throws.cjs': 'throw new RangeError("no secret found");',
  };
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(join(cwd, name, '..'), { recursive: true });
    writeFileSync(join(cwd, name), text);
  }
});
afterAll(() => rmSync(cwd, { recursive: true }));

const load = (source: unknown, namespace?: string): unknown =>
  loadSettings(source, { cwd, ...(namespace === undefined ? {} : { namespace }) });

describe('the settings loader', () => {
  test.each([
    ['JSON, with a byte order mark', 'plain.json', { task_acks_late: true, resultExpires: 5 }],
    ['a path without its extension', './plain', { task_acks_late: true, resultExpires: 5 }],
    ['YAML', 'plain.yaml', { task_acks_late: true, task_routes: { 'feed.*': { queue: 'feeds' } } }],
    [
      'a CommonJS module by its Python-style dotted path',
      'proj.settings',
      { task_acks_late: true, CELERY_TIMEZONE: 'UTC' },
    ],
    ['an extension in capitals', 'CAPITALS.JSON', { task_acks_late: true }],
    [
      'YAML with anchors',
      'shared.yaml',
      { task_routes: { a: { queue: 'mails' }, b: { queue: 'mails', priority: 3 } } },
    ],
    ['YAML by the rules of messages', 'scalars.yaml', { a: [1000, '1:30', '1e3', 'n', 1234567890123456789n] }],
    ['octal numbers in YAML, as in Python', 'octal.yaml', { worker_umask: 0o22 }],
    ['UTF-16LE with a byte order mark', 'utf-16.yaml', { task_default_queue: 'grüße' }],
    ['UTF-16BE with a byte order mark', 'utf-16-be.json', { task_default_queue: 'grüße' }],
    [
      "YAML's yes and off as booleans, except in string settings",
      'words.yml',
      { task_acks_late: true, task_ignore_result: false, task_default_queue: 'on' },
    ],
    ['CR line endings', 'old-mac.yaml', { task_acks_late: true, result_expires: 5 }],
    ['a file with only comments', 'comments.yaml', {}],
    ['JSON with unquoted keys', 'names.json', { task_acks_late: true }],
    ['JSON with a trailing comma', 'comma.json', { broker_url: 'redis://:a@h' }],
    ['JSON as Python prints it', 'python.json', { result_expires: 5, task_acks_late: true }],
    ['JSON with single quotes', 'quotes.json', { result_expires: 5 }],
    ['JSON with comments', 'remark.json', { result_expires: 3600 }],
    ['an export of a package', 'our-settings:nested.deep', { task_acks_late: true }],
  ])('reads %s', (_what, spec, expected) => {
    expect(load(spec)).toEqual(expected);
  });

  test('accepts a file: URL or a plain object', () => {
    expect(load(pathToFileURL(join(cwd, 'plain.json')))).toEqual({ task_acks_late: true, resultExpires: 5 });
    const route = (): string => 'q';
    expect(load({ task_routes: route })).toEqual({ task_routes: route });
  });

  test('filters names by the namespace prefix', () => {
    const given = { CELERY_TASK_ACKS_LATE: true, celery_timezone: 'x', DEBUG: true, task_acks_late: false };
    expect(load(given, 'CELERY')).toEqual({ task_acks_late: true });
    expect(load({ celery_taskAcksLate: true, CELERY_X: 1 }, 'celery')).toEqual({ taskAcksLate: true });
    // Celery also reads these names, and other packages share its namespace.
    const kept = { CELERY_DEFAULT_QUEUE: 'q', CELERYD_CONCURRENCY: 2, TIME_ZONE: 'UTC', CELERY_EMAIL_BACKEND: 'x' };
    expect(load({ ...kept, BROKER_URL: 'x' }, 'CELERY')).toEqual(kept);
  });

  test.each([
    ['./nothing', 'there is no settings module "./nothing" in '],
    ['bad.json', 'bad.json: SyntaxError: line 1, column 21: expected a value'],
    ['tabs.yaml', 'Tabs are not allowed as indentation at line 2'],
    ['blanks.yaml', 'line 1 has a non-breaking space'],
    ['fenced.yaml', 'at line 1, column 1'],
    ['fenced.json', 'line 1, column 1: expected a value'],
    ['secret.json', 'line 3, column 17: expected a value'],
    ['commas.json', 'line 2, column 38: expected a key'],
    ['star.yaml', 'at line 2, column 11; put what begins with * in quotes'],
    ['alias.yaml', 'at line 1, column 11; put what begins with * in quotes'],
    ['percent.yaml', 'at line 1, column 20; put what begins with % in quotes'],
    ['time.yaml', 'line 2 has digits with a colon, which YAML reads as a number in base 60; add quotes'],
    ['empty.yaml', 'empty.yaml is empty'],
    ['secret.yaml', 'Nested mappings are not allowed in compact mappings at line 2'],
    ['equals.yaml', 'must be an object, not a text; write "name: value", with a colon'],
    ['list.json', 'the settings in list.json must be an object, not a list'],
    ['celeryconfig.py', 'is Python, which celeriac does not run'],
    ['settings.toml', 'is TOML, which celeriac does not read'],
    ['./factory.cjs', 'must be a plain object'],
    ['./.env', 'give it to celeriac --env-file'],
    ['settings.conf', 'is not a settings file: celeriac reads JSON, YAML'],
    ['unmarked.json', 'unmarked.json, line 1: this is not valid UTF-8; save the file as UTF-8'],
    ['latin-1.yaml', 'latin-1.yaml, line 2: this is not valid UTF-8; save the file as UTF-8'],
    ['throws.cjs', 'throws.cjs: RangeError: no secret found'],
    ['proj.settings:nothing', 'has no export "nothing"'],
    [5, 'configFromObject: settings must be an object, not 5'],
  ])('rejects %s', (source, message) => {
    expect(() => load(source)).toThrow(ConfigError);
    expect(() => load(source)).toThrow(message);
    expect(() => load(source)).not.toThrow('hunter2');
  });

  test('warns about a duplicate JSON key, with its line number', () => {
    expect(sourceOf(load('twice.json'))).toEqual({
      name: 'twice.json',
      hasNamespace: false,
      warnings: [
        'line 2: "b" is a duplicate key; this value is used',
        'line 4: "a" is a duplicate key; this value is used',
      ],
    });
  });
});

test('a duplicate YAML key causes a warning, unlike a key that overrides a merged one', () => {
  const settings = load('twice.yaml');
  expect(settings).toEqual({ a: { b: 3 }, c: { b: 2 } });
  expect(sourceOf(settings)?.warnings).toEqual(['line 3: "a" is a duplicate key; this value is used']);
});

test('a duplicate key causes a warning even in a settings file that is not strict JSON', () => {
  expect(sourceOf(loadSettings('./twice-lenient.json', { cwd }))?.warnings).toEqual([
    'line 2: "timezone" is a duplicate key; this value is used',
  ]);
});

test("a file that is not in a build's folder is found beside the nearest package.json, and no further up", () => {
  const dist = join(cwd, 'project', 'dist');
  mkdirSync(dist, { recursive: true });
  writeFileSync(join(dist, '..', 'package.json'), '{}');
  writeFileSync(join(dist, '..', 'settings.yaml'), 'timezone: UTC');
  expect(loadSettings('./settings.yaml', { cwd: dist })).toEqual({ timezone: 'UTC' });
  expect(() => loadSettings('./plain.yaml', { cwd: dist })).toThrow(`no settings module "./plain.yaml" in ${dist}`);
  writeFileSync(join(dist, 'settings.yaml'), 'timezone: CET');
  expect(loadSettings('./settings.yaml', { cwd: dist })).toEqual({ timezone: 'CET' });
});

test('in Next.js, which replaces __dirname, settings are also looked for in the working directory', () => {
  const load = (): unknown => loadSettings('./.oxfmtrc.json', { cwd: '/ROOT' });
  expect(load).toThrow('copy it beside the bundle');
  process.env['NEXT_RUNTIME'] = 'nodejs';
  try {
    expect(load()).toHaveProperty('printWidth');
  } finally {
    delete process.env['NEXT_RUNTIME'];
  }
});
