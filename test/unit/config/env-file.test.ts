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
  const reload = envFileReloader(file, env);
  writeFileSync(file, 'CHANGED=new\nADDED=new\nREAL=new\n');
  expect(reload()).toStrictEqual({ CHANGED: 'new', ADDED: 'new', REMOVED: undefined });
});
