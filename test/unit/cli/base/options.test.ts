import { describe, expect, test } from '@jest/globals';
import { Command, InvalidArgumentError, Option } from 'commander';
import {
  queueListWarning,
  jsonDict,
  jsonList,
  kib,
  list,
  dateTime,
  oneOf,
  seconds,
  secondsOrDateTime,
  slots,
  umask,
  wholeNumber,
} from '../../../../src/cli/base/options.ts';
import { usableCpus } from '../../../../src/util/system/cpus.ts';
import { createProgram } from '../../../../src/cli/program.ts';
import { readVariables, envVariableNames } from '../../../../src/cli/base/variables.ts';

describe('the option parser', () => {
  test.each([
    ['a whole number', wholeNumber(1), '3', 3],
    ['seconds', seconds, '0.5', 0.5],
    ['a number with underscores, as Python reads it', wholeNumber(1), '1_000', 1000],
    ['auto, which is the default of the pool', slots, 'Auto', 0],
    ['cores, which is one for each CPU', slots, 'cores', usableCpus()],
    ['a choice in any case', oneOf(['debug', 'info']), 'INFO', 'info'],
    ['an alias', oneOf(['async'], { gevent: 'async' }), 'gevent', 'async'],
    ['a list', (text: string) => list(text), 'a, b,,c', ['a', 'b', 'c']],
    ['a JSON list', jsonList, '[1, {"a": null}]', [1, { a: null }]],
    ['a JSON object', jsonDict, '{"a": 1}', { a: 1 }],
    ['a moment', dateTime, '2026-12-31T23:59:00+01:00', new Date('2026-12-31T22:59:00Z')],
    ['a timestamp without a zone, as UTC', dateTime, '2026-12-31T23:59:00', new Date('2026-12-31T23:59:00Z')],
    ['a timestamp with a space', dateTime, '2026-12-31 23:59:00', new Date('2026-12-31T23:59:00Z')],
    ['a day', dateTime, '2026-12-31', new Date('2026-12-31T00:00:00Z')],
    ['a timestamp in ISO 8601 basic format', dateTime, '20261231T2359+0100', new Date('2026-12-31T22:59:00Z')],
    ['a timestamp with an hours-only offset', dateTime, '2026-12-31T23:59+01', new Date('2026-12-31T22:59:00Z')],
    ['a loosely formatted timestamp', dateTime, ' 2026-12-31 7:05 +01:00', new Date('2026-12-31T06:05:00Z')],
    ['seconds as expiry', secondsOrDateTime, '30', 30],
    ['a date as expiry', secondsOrDateTime, '2026-12-31', new Date('2026-12-31T00:00:00Z')],
    ['an octal mask', umask, '022', 0o22],
    ['a decimal mask', umask, '18', 18],
  ])('accepts %s', (_what, read: (text: string) => unknown, text, value) => {
    expect(read(text)).toEqual(value);
  });

  test.each([
    [wholeNumber(1), '0'],
    [wholeNumber(0), ''],
    [wholeNumber(0), '1.5'],
    [seconds, '-1'],
    [seconds, 'x'],
    [oneOf(['a']), 'b'],
    [jsonList, '{}'],
    [jsonList, '[1'],
    [jsonDict, '[]'],
    [jsonDict, 'null'],
    [dateTime, 'tomorrow'],
    [dateTime, '2026-13-01'],
    [dateTime, '2026-02-30'],
    [dateTime, '3600'],
    [secondsOrDateTime, ''],
    [umask, '888'],
    [umask, '01000'],
    [umask, '-1'],
  ])('%p refuses %j', (read: (text: string) => unknown, text) => {
    expect(() => read(text)).toThrow(InvalidArgumentError);
  });
});

test('a size option is in KiB unless it has a unit', () => {
  expect(kib('204800')).toBe(204_800);
  expect(kib('200MB')).toBe(204_800);
  expect(() => kib('much')).toThrow('It must be a whole number from 1.');
});

test('a duration option is in seconds unless it has a unit', () => {
  expect(seconds('10min')).toBe(600);
  expect(secondsOrDateTime('5m')).toBe(300);
});

test('-Q warns about a name that looks like a list, unless such a queue exists', () => {
  const advice = '-Q: "a b" is one queue; to name several, put commas between them';
  expect(queueListWarning(['c', 'a b'], () => false)).toBe(advice);
  expect(queueListWarning(['a;b'], (name) => name === 'a;b')).toBeUndefined();
  expect(queueListWarning(undefined, () => false)).toBeUndefined();
});

test('a JSON option accepts Python literals, and names the place of a mistake', () => {
  expect(jsonList("['a', None]")).toEqual(['a', null]);
  expect(() => jsonList("['a', b]")).toThrow(
    /^It must be a JSON list, as '\[1, 2\]', but is not valid JSON: line 1, column 7: expected a value, such as a number or a text in quotes\.$/u,
  );
  expect(() => jsonList('1, 2')).toThrow("It must be a JSON list, as '[1, 2]', but is not valid JSON");
  expect(() => jsonDict('{"x": None y}')).toThrow('line 1, column 12: expected "," or "}".');
});

function parse(args: readonly string[], env: NodeJS.ProcessEnv): Record<string, unknown> {
  const worker = new Command('worker')
    .addOption(new Option('-Q, --queues <names>').argParser(list))
    .addOption(new Option('-l, --loglevel <level>').argParser(oneOf(['debug', 'info'])).default('info'))
    .option('--without-gossip')
    .exitOverride()
    .configureOutput({ writeErr: () => undefined });
  const program = new Command('celeriac').option('-b, --broker <url>').option('-C, --no-color').addCommand(worker);
  worker.action(() => undefined);
  program.parse(args, { from: 'user' });
  readVariables(program, env);
  readVariables(worker, env);
  return worker.optsWithGlobals();
}

describe('options from the environment', () => {
  test("use the same variable names as Python's click", () => {
    const worker = new Command('worker');
    const child = new Command('bindings');
    new Command('celeriac').addCommand(worker).addCommand(new Command('list').addCommand(child));
    const program = worker.parent as Command;
    expect(envVariableNames(worker, new Option('-X, --exclude-queues <names>'))).toEqual([
      'CELERY_WORKER_EXCLUDE_QUEUES',
    ]);
    expect(envVariableNames(child, new Option('--json'))).toEqual(['CELERY_LIST_BINDINGS_JSON']);
    expect(envVariableNames(program, new Option('--broker <url>'))).toEqual(['BROKER_URL', 'CELERY_BROKER']);
    expect(envVariableNames(program, new Option('-A, --app <module>'))).toEqual(['CELERY_APP']);
  });

  test('are parsed, are overridden by the command line, and are ignored if empty', () => {
    const env = {
      CELERY_WORKER_QUEUES: 'a,b',
      CELERY_WORKER_LOGLEVEL: 'DEBUG',
      CELERY_WORKER_WITHOUT_GOSSIP: 'yes',
      BROKER_URL: '',
      NO_COLOR: '1',
    };
    expect(parse(['worker'], env)).toEqual({
      queues: ['a', 'b'],
      loglevel: 'debug',
      withoutGossip: true,
      color: false,
    });
    expect(parse(['worker', '-Q', 'c', '-l', 'info'], env)).toMatchObject({ queues: ['c'], loglevel: 'info' });
    expect(parse(['worker'], { CELERY_WORKER_WITHOUT_GOSSIP: '0' })).toMatchObject({ withoutGossip: false });
  });

  test('an empty value on the command line counts as not given', () => {
    expect(parse(['-b', '', 'worker'], {})).toMatchObject({ broker: undefined });
    expect(parse(['-b', '', 'worker'], { CELERY_BROKER: 'redis://h' })).toMatchObject({ broker: 'redis://h' });
  });

  test('whitespace around a value is trimmed', () => {
    expect(parse(['-b', ' redis://h ', 'worker', '-Q', 'a, b '], {})).toMatchObject({
      broker: 'redis://h',
      queues: ['a', 'b'],
    });
    expect(parse(['-b', ' ', 'worker'], { CELERY_BROKER: 'redis://h' })).toMatchObject({ broker: 'redis://h' });
  });

  test('quotes and carriage returns from env files are stripped', () => {
    const env = { CELERY_WORKER_LOGLEVEL: '"debug"\r', CELERY_WORKER_QUEUES: "'a,b' " };
    expect(parse(['worker'], env)).toMatchObject({ loglevel: 'debug', queues: ['a', 'b'] });
  });

  test.each([
    [{ CELERY_WORKER_LOGLEVEL: 'loud' }, "error: the variable CELERY_WORKER_LOGLEVEL has the value 'loud'"],
    [
      { CELERY_WORKER_WITHOUT_GOSSIP: 'maybe' },
      'error: the variable CELERY_WORKER_WITHOUT_GOSSIP must be true or false',
    ],
  ])('%j is a usage error', (env, message) => {
    expect(() => parse(['worker'], env)).toThrow(message);
  });
});

describe('filters', () => {
  const ONE_VALUE = Object.entries({
    'dead-letter list': '--queue',
    'dead-letter discard': '--queue',
    'dead-letter requeue': '--queue',
    'tasks list': '--state --name --queue --worker --since --until --search',
    'tasks rerun': '--state --name --queue --worker --since --until --search',
    'jobs list': '--status --job-type --task --user --waits-for --waiting-step --since --until --older-than',
    'queues tasks': '--state --name --search',
  });
  const LISTS = Object.entries({ purge: '-Q -X', worker: '-Q -X', migrate: '-Q -T', why: '-Q', control: '-d' });
  const each = (table: [string, string][]) =>
    table.flatMap(([path, options]) => options.split(' ').map((option): [string, string] => [path, option]));

  async function parseOptions(path: string, args: string[]): Promise<Record<string, unknown>> {
    let command: Command = await createProgram();
    for (const name of path.split(' ')) command = command.commands.find((child) => child.name() === name) as Command;
    command.exitOverride().configureOutput({ writeErr: () => undefined });
    command.parseOptions(args);
    return command.opts();
  }

  test.each(each([...ONE_VALUE, ...LISTS]))('%s refuses an empty %s', async (path, option) => {
    await expect(parseOptions(path, [option, ' '])).rejects.toThrow('It is empty');
  });

  test.each(each(ONE_VALUE))('%s refuses a second %s', async (path, option) => {
    const value = { '--status': 'failed', '--waits-for': 'call', '--state': 'queued' }[option] ?? '1h';
    await expect(parseOptions(path, [option, value, option, value])).rejects.toThrow('given twice');
  });

  test('a second list adds to the first, and inspect accepts an empty destination as in Celery', async () => {
    expect(await parseOptions('purge', ['-Q', 'a', '-Q', 'b,c'])).toEqual({ queues: ['a', 'b', 'c'] });
    expect(await parseOptions('inspect', ['-d', ''])).toMatchObject({ destination: [] });
  });
});
