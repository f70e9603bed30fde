/** The rules for the names, types and outline of a skeleton. */
import { expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { builtinModules } from 'node:module';
import { typeIncluding } from '../../../../src/cli/adopt/default-types.ts';
import { outlineChanges } from '../../../../src/cli/adopt/moved-tasks.ts';
import type { PythonTask } from '../../../../src/cli/adopt/python-app.ts';
import { adopt } from '../../../../src/cli/adopt/settings.ts';
import { skeletons } from '../../../../src/cli/adopt/skeleton.ts';
import { identifier, isGlobal, literal } from '../../../../src/cli/adopt/typescript.ts';

test('adopt knows each global of Node.js that a generated name could hide', () => {
  const program = 'Object.getOwnPropertyNames(globalThis).join()';
  const names = execFileSync(process.execPath, ['-p', program], { encoding: 'utf8' }).trim().split(',');
  // With -p, the built-in modules are globals too.
  const globals = names.filter((name) => !builtinModules.includes(name));
  expect(globals.filter((name) => identifier(name, 'Value') === name && !isGlobal(name))).toEqual([]);
});

test.each<[string, unknown, string]>([
  ['number | null', null, ''],
  ['"a | b" | 1', 'a | b', ''],
  ['Record<string, Array<string | number>>', { a: ['b', 1] }, ''],
  ['[number, Record<string, unknown>]', [1, {}], ''],
  ['boolean', 0, ' | 0'],
  ['Array<string | null | number>', null, ' | null'],
  ['[number, number]', [], ' | []'],
])('the type %s is widened only if it lacks the default %j', (type, value, added) => {
  expect(typeIncluding(type, value)).toBe(type + added);
});

test('a new untranslated option outdates a moved task', () => {
  const part = 'the list of untranslated options';
  expect(outlineChanges({ [part]: 'none' }, { [part]: 'pydantic' })).toEqual([`${part} was none, and is now pydantic`]);
});

test.each<[Record<string, unknown>, boolean]>([
  [{ result_backend: 'redis://cache/1' }, true],
  [{ result_backend: 'redis://:made-up@cache/1' }, true],
  [{ result_backend: 'db+sqlite:///results.db' }, true],
  [{ result_backend: 'django-cache', celeriac_django_cache_url: 'redis://cache/1' }, true],
  [{}, false],
  [{ result_backend: 'disabled' }, false],
  [{ result_backend: 'rpc://' }, false],
  [{ result_backend: 'consul://cache' }, false],
])('with the settings %j, it is %s that a skeleton loads the checkpoint', (given, loads) => {
  const task: PythonTask = {
    name: 'shop.rows',
    doc: '',
    isBound: true,
    parameters: [{ name: 'resume_from', kind: 'positional', type: 'unknown', default: null }],
    result: 'unknown',
    options: {},
  };
  const settings = { broker_url: 'redis://broker/0', ...given };
  const adoption = adopt({ name: 'shop', celery: '5.7.0', settings, tasks: [task], needs: {}, findings: [] });
  expect(skeletons(adoption, 'tasks.js').get(task.name)?.code.includes('checkpoint.load()')).toBe(loads);
});

test('a literal stays on one line, even if it contains Unicode line separators', () => {
  expect(literal(['plain', 'a\u2028b\u2029\n'])).toBe(String.raw`['plain', "a\u2028b\u2029\n"]`);
});
