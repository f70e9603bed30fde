/** `celeriac init` in a folder that has tasks already. It needs no Redis. */
import { expect, test } from '@jest/globals';
import { readdirSync, rmSync } from 'node:fs';
import { appModule } from '../../../src/cli/adopt/typescript.ts';
import { Project } from '../../support/adopting.ts';

const FOR_ANY_APP = ['.dockerignore', '.gitignore', 'Dockerfile', 'compose.yaml'];

const filesOf = ({ folder }: Project): string[] => readdirSync(folder).filter((name) => name !== 'package.json');

test.each([
  ['tasks.ts', {}, ['tsconfig.json']],
  ['src/tasks.mjs', {}, []],
  ['jobs.ts', { celeriac: { app: './jobs.ts:app' } }, ['tsconfig.json']],
])('init writes and suggests no example beside the app in %s', async (file, manifest, further) => {
  const project = new Project();
  project.write('package.json', JSON.stringify({ type: 'module', ...manifest }));
  project.write(file, appModule('shop'));
  const before = filesOf(project);
  const { code, stdout } = await project.celeriac(['init'], { npm_config_user_agent: '' });
  expect([code, stdout.split('Next:\n')[1]]).toEqual([0, '  npm run dev\n']);
  expect(filesOf(project).sort()).toEqual([...before, ...FOR_ANY_APP, ...further].sort());
});

test('a second init writes the missing files of its own example', async () => {
  const project = new Project();
  await project.celeriac(['init']);
  const written = filesOf(project);
  for (const name of ['tasks.test.ts', 'settings.yaml']) rmSync(project.path(name));
  await project.celeriac(['init']);
  expect(filesOf(project).sort()).toEqual(written.sort());
});
