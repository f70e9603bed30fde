import { expect, test } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { envFileReloader, loadEnvFile } from '../../../src/config/env-file.ts';
import { tempFolder } from '../../support/cleanup.ts';

function envFile(text: string): string {
  const file = join(tempFolder(), '.env');
  writeFileSync(file, text);
  return file;
}

test('a warning about an unused line names the file and the line', () => {
  const file = envFile('KEPT=1\nnot a variable\n');
  const env = {};
  expect(loadEnvFile(file, env)).toEqual([expect.stringContaining(`${file}, line 2`)]);
  expect(env).toEqual({ KEPT: '1' });
});

test('a reload follows changed, added and removed variables, but the real environment keeps its precedence', () => {
  const file = envFile('CHANGED=old\nREMOVED=old\nREAL=old\n');
  const env = { REAL: 'shell' };
  loadEnvFile(file, env);
  const reload = envFileReloader(file, env, () => undefined);
  writeFileSync(file, 'CHANGED=new\nADDED=new\nREAL=new\n');
  expect(reload()).toStrictEqual({ CHANGED: 'new', ADDED: 'new', REMOVED: undefined });
});

test.each([
  ['CELERY_TASK_DEFAULT_QUEUE', 'shop-${STAGE}', ''],
  ['CELERIAC_MANAGER_PORT', '${STAGE:-8000}', '"'],
  ['REDIS_PASSWORD', 'shop${STAGE}', "'"],
  ['PGHOST', '${STAGE}', ''],
  ['CONFIG_MODULE', '${STAGE}.yaml', ''],
])('%s keeps the value %s, and a warning names only the variable', (name, value, quote) => {
  const [file, env] = [envFile(`${name}=${quote}${value}${quote}\n`), {}];
  const warnings = loadEnvFile(file, env).map((warning) => warning.replace(file, ''));
  expect(env).toEqual({ [name]: value });
  expect(warnings).toEqual([expect.stringContaining(`${name} has a \${...}, which celeriac does not expand`)]);
  expect(warnings[0]).not.toMatch(/shop|STAGE/u);
});

test.each([
  ["another program's variable", 'DATABASE_URL=${HOST}', {}],
  ['a variable that the environment overrides', 'CELERY_APP=${APP}', { CELERY_APP: 'tasks.js' }],
  ['a dollar sign that Python keeps too', 'REDIS_PASSWORD=a$b${c', {}],
  ['a comment', 'CELERY_APP=tasks.js # not ${APP}', {}],
])('there is no warning of a reference for %s', (_name, line, env) => {
  expect(loadEnvFile(envFile(line), env)).toEqual([]);
});

test('a reload warns once of a new reference', () => {
  const [file, env, warnings] = [envFile('CELERY_APP=${APP}\n'), {}, [] as string[]];
  loadEnvFile(file, env);
  const reload = envFileReloader(file, env, (warning) => warnings.push(warning));
  writeFileSync(file, 'CELERY_APP=${APP}\nREDIS_DB=${DB}\n');
  reload();
  reload();
  expect(warnings).toEqual([expect.stringContaining('REDIS_DB')]);
});
