/** Projects with several task files: the production builds in docs/run/deploying.md as printed, and how their modules load. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { mkdirSync, readFileSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { appModule as adoptedModule } from '../../../src/cli/adopt/typescript.ts';
import { Celeriac } from '../../../src/index.ts';
import { COMMAND, Project } from '../../support/adopting.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { launch, type RunningWorker } from '../../support/processes.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const [, section = ''] =
  /^### Building for production\n([^]*?)^###? /mu.exec(readFileSync(join(root, 'docs/run/deploying.md'), 'utf8')) ?? [];
const blocks = (language: string): string[] =>
  [...section.matchAll(/^```(\w+)\n([^]*?)^```/gmu)].flatMap(([, name, code = '']) =>
    name === language ? [code] : [],
  );

const server = useRedis();
const project = new Project();

/** Creates the project of `celeriac init`, moves its tasks to `src`, and adds the files of the manual. */
beforeAll(async () => {
  expect(await project.celeriac(['init'])).toMatchObject({ code: 0 });
  for (const code of blocks('ts')) project.write(`src/${/^\/\/ (\S+)/u.exec(code)?.[1]}`, code);
  renameSync(project.path('tasks.ts'), project.path('src/tasks.ts'));
  project.write('tsconfig.build.json', blocks('json').join(''));
  mkdirSync(project.path('node_modules/.bin'));
  for (const name of ['tsc', 'esbuild'])
    symlinkSync(join(root, 'node_modules/.bin', name), project.path(`node_modules/.bin/${name}`));
  symlinkSync(COMMAND, project.path('node_modules/.bin/celeriac'));
});

/** Starts a worker in the project with a shell command. `settings` is added to settings.yaml. */
async function start(command: string, settings = ''): Promise<{ worker: RunningWorker; client: Celeriac }> {
  const url = server.freshDb();
  project.write('settings.yaml', `broker_url: ${url}\nresult_backend: ${url}\n${settings}`);
  const worker = await launch('sh', ['-c', `cd "$0" && exec ${command}`, project.folder], project.env, / ready\./u);
  return { worker, client: autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url })) };
}

const call = async (client: Celeriac, name: string, ...args: unknown[]): Promise<unknown> =>
  (await client.sendTask(name, { args })).get({ timeout: 60 });

describe.each([
  ['tsc', 'dist/tasks.js'],
  ['esbuild', undefined],
])('the build with %s', (tool, appModule) => {
  const [build = '', run = ''] =
    blocks('sh')
      .find((code) => code.startsWith(`npx ${tool} `))
      ?.split('\n') ?? [];
  beforeAll(async () => {
    rmSync(project.path('dist'), { recursive: true, force: true });
    expect(await project.run('sh', ['-c', build], { npm_config_offline: 'true' })).toMatchObject({
      code: 0,
      stdout: '',
    });
  }, 120_000);

  test('runs the tasks of every file, without the sources', async () => {
    renameSync(project.path('src'), project.path('elsewhere'));
    const { worker, client } = await start(run).finally(() =>
      renameSync(project.path('elsewhere'), project.path('src')),
    );
    expect(await call(client, 'tasks.add', 2, 2)).toBe(4);
    expect(await call(client, 'receipts.send', 7)).toBe('sent receipt 7');
    expect(await call(client, 'labels.print', 7)).toBe('printed label 7');
    expect(worker.output()).not.toContain('second app');
  });

  if (appModule !== undefined)
    test('warns once before it is ready if imports names the sources, which create a second app', async () => {
      const command = `node_modules/.bin/celeriac -A ${appModule} worker -l info -P threads -c 1`;
      const { worker } = await start(command, 'imports: [./src/receipts, ./src/labels]');
      expect(worker.output().match(/WARNING.*second app.*| ready\./gu)).toEqual([
        expect.stringMatching(
          /imports.* \.\/src\/receipts has created a second app, .* lacks these tasks: labels\.print, receipts\.send\./u,
        ),
        ' ready.',
      ]);
    });
});

test('the build of an adopted project runs its moved tasks with its settings, without the sources', async () => {
  const page = readFileSync(join(root, 'docs/run/deploying.md'), 'utf8');
  const lines = /^### Building an adopted project\n[^]*?^```sh\n([^]*?)\n```/mu.exec(page)?.[1]?.split('\n') ?? [];
  const [adopted, url] = [new Project({ npm_config_offline: 'true' }), server.freshDb()];
  symlinkSync(project.path('node_modules/.bin'), adopted.path('node_modules/.bin'));
  adopted.write('package.json', '{ "type": "module" }');
  adopted.write('tasks.ts', adoptedModule('shop'));
  adopted.write('settings.json', JSON.stringify({ broker_url: url, result_backend: url, task_default_queue: 'node' }));
  adopted.write('moved/resize.ts', "import { app } from '../tasks.ts';\napp.task('resize', (name: string) => name);");
  await adopted.celeriac(['init']);
  expect(await adopted.run('sh', ['-ec', lines.slice(0, -1).join('\n')])).toMatchObject({ code: 0, stdout: '' });
  for (const name of ['tasks.ts', 'settings.json', 'moved']) rmSync(adopted.path(name), { recursive: true });
  const npm = await launch('sh', ['-c', `cd "$0" && exec ${lines.at(-1)}`, adopted.folder], adopted.env, / ready\./u);
  // Killing npm would leave the worker running.
  onCleanup(() => npm.stop());
  const client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url, taskDefaultQueue: 'node' }));
  expect(await call(client, 'resize', 'a.png')).toBe('a.png');
}, 120_000);

test('a rate spaces the starts of handlers that import their libraries, and their work too if imports lists those', async () => {
  for (const name of ['lazy', 'listed'])
    project.write(`${name}.mjs`, 'await new Promise((resolve) => setTimeout(resolve, 1200));');
  project.write(
    'paced.mjs',
    `import { Celeriac } from 'celeriac';
export const app = new Celeriac('shop');
app.configFromObject('./settings.yaml');
async function handler(library) {
  const startedAt = Date.now();
  await import(library);
  return library === './lazy.mjs' ? startedAt : Date.now();
}
app.task('shared', { limits: { rate: '4/s', by: 'library' } }, handler);
app.task('own', { rateLimit: '4/s' }, handler);`,
  );
  const { client } = await start('node_modules/.bin/celeriac -A paced.mjs worker -l info', 'imports: [./listed.mjs]');
  for (const library of ['./lazy.mjs', './listed.mjs']) {
    const spans = ['shared', 'own'].map(async (name) => {
      const times = (await Promise.all(Array.from({ length: 5 }, () => call(client, name, library)))) as number[];
      return Math.max(...times) - Math.min(...times);
    });
    // Five starts take a second. A busy machine may delay the first.
    expect(Math.min(...(await Promise.all(spans)))).toBeGreaterThan(500);
  }
});
