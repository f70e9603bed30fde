/** Child processes and threads load the app with the same loader as the worker. */
import { beforeAll, expect, test } from '@jest/globals';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac } from '../../../src/app/app.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const APP = join(root, 'test', 'fixtures', 'apps', 'typed.ts');
const COMMONJS = `import { Celeriac } from 'celeriac';
export const app: Celeriac = new Celeriac('typed');
app.task('tasks.typed', (x: number): number => x + 1);`;

const server = useRedis();
let project: string;

beforeAll(() => {
  project = tempFolder();
  mkdirSync(join(project, 'node_modules'));
  symlinkSync(root, join(project, 'node_modules', 'celeriac'));
  symlinkSync(join(root, 'node_modules', 'tsx'), join(project, 'node_modules', 'tsx'));
  writeFileSync(join(project, 'package.json'), '{ "devDependencies": { "tsx": "*" } }');
  writeFileSync(join(project, 'tasks.cts'), COMMONJS);
});

test.each([
  ['prefork', 'an ES module'],
  ['threads', 'an ES module'],
  ['prefork', 'a CommonJS module'],
  ['threads', 'a CommonJS module'],
])(
  'the %s pool runs %s written in TypeScript',
  async (pool, kind) => {
    const url = server.freshDb();
    const env = { CELERY_BROKER_URL: url, CELERY_RESULT_BACKEND: url };
    const app = kind === 'an ES module' ? APP : join(project, 'tasks.cts');
    const worker = await startWorker({ broker: url }, { app, args: ['-P', pool, '-c', '1'], env });
    const client = autoClose(new Celeriac('client', { broker_url: url, result_backend: url }));
    expect(await (await client.sendTask('tasks.typed', { args: [1] })).get({ timeout: 60 })).toBe(2);
    expect(await worker.stop()).toBe(0);
  },
  300_000,
);
