/** One module behaves the same after tsc, under tsx and in the manual's bundle, although the last two rename parameters. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { STANDARD_KEYS as keys } from '../../../src/features/jobs/store/format/keys.ts';
import { tempFolder, useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { openShop, resultOf } from '../../support/shop.ts';
import { until } from '../../support/until.ts';

const root = join(import.meta.dirname, '..', '..', '..');

const FILES = {
  'package.json': '{ "type": "module", "devDependencies": { "tsx": "*" } }',
  // Only the bundle has this constant in the scope of the handlers.
  'src/pool.ts': 'export const limit = Number(process.env.POOL_LIMIT ?? 10);\nif (limit < 1) throw new Error();',
  'src/worker.ts': `
import path from 'node:path';
import { Celeriac } from 'celeriac';
import './pool.js';

export const app = new Celeriac('shop');
const maxWidth = path.sep.length;
const user = maxWidth;

const resize = (path: string, maxWidth = 800, limit = 1) => [path, maxWidth, limit];
app.task('names', () => [user, app.registry.find('resize')?.parameters.map(({ name }) => name)][1]);
app.task('resize', resize);
app.task('unique', { unique: { by: ['path', 'max_width', 'limit'] } }, resize);
app.task('cached', { cache: { key: '{path}:{ max_width }:{limit}' } }, resize);
app.task('cachedField', { cache: { key: '{user.id}' } }, (user: { id: number }) => user.id);
app.task('retried', { bind: true }, (task, change: object, path: string, limit = 1) => {
  if (task.request.retries === 0) throw task.retry({ countdown: 0, ...change });
  return [path, limit];
});
app.task('job', { bind: true, job: true }, async (task, path: string, limit = 1) => {
  await task.pausePoint({ next: 1 });
  return [path, limit];
});
app.task('fail', () => Promise.reject(new Error('failed')));
app.task('errback', async (id: unknown, path: string) => void (await app.broker.command('SET', path, typeof id)));`,
};

const server = useRedis();
let project: string;

beforeAll(() => {
  project = tempFolder();
  for (const folder of ['node_modules', 'src']) mkdirSync(join(project, folder));
  symlinkSync(root, join(project, 'node_modules', 'celeriac'));
  symlinkSync(join(root, 'node_modules', 'tsx'), join(project, 'node_modules', 'tsx'));
  for (const [name, text] of Object.entries(FILES)) writeFileSync(join(project, name), text);
  const run = (program: string, args: string) =>
    execFileSync(join(root, 'node_modules', program), args.split(' '), { cwd: project });
  run('typescript-7/bin/tsc', 'src/worker.ts --noCheck --module nodenext --target es2022 --outDir out');
  run(
    '.bin/esbuild',
    'src/worker.ts --bundle --platform=node --format=esm --packages=external --outfile=dist/worker.mjs --log-level=error',
  );
});

describe.each([
  ['after tsc', 'out/worker.js', ['path', 'maxWidth', 'limit']],
  ['under tsx', 'src/worker.ts', ['path2', 'maxWidth2', 'limit']],
  ['in a bundle', 'dist/worker.mjs', ['path2', 'maxWidth2', 'limit2']],
])('%s,', (_, module, names) => {
  let shop: ReturnType<typeof openShop>;
  beforeAll(async () => {
    const broker = server.freshDb();
    shop = openShop(broker);
    const env = { CELERY_BROKER_URL: broker, CELERY_RESULT_BACKEND: broker };
    await startWorker({ broker }, { app: join(project, module), args: ['--without-mingle'], env });
  });
  const call = (task: string, args: unknown[] = [], kwargs = {}) => resultOf(shop.app.sendTask(task, { args, kwargs }));
  const redis = (name: string, ...args: string[]) => shop.app.broker.command(name, ...args);

  test(`the parameters are called ${names.join(', ')}`, async () => {
    expect(await call('names')).toEqual(names);
  });

  test.each<[string, unknown[], object, unknown]>([
    ['resize', [], { path: 'a', max_width: 2, limit: 3 }, ['a', 2, 3]],
    ['resize', ['a'], { maxWidth: 2 }, ['a', 2, 1]],
    ['retried', [{ kwargs: { path: 'b' } }, 'a', 2], {}, ['b', 2]],
    ['retried', [{ args: [{}, 'b'] }], { path: 'a', limit: 2 }, ['b', 2]],
  ])('%s with %j and %j returns %j', async (task, args, kwargs, result) => {
    expect(await call(task, args, kwargs)).toEqual(result);
  });

  test.each<[string, unknown[], object, string]>([
    ['unique', ['a', 2], {}, 'celeriac:unique:unique:a,2,1'],
    ['unique', [], { path: 'b', maxWidth: 2, limit: 3 }, 'celeriac:unique:unique:b,2,3'],
    ['cached', [], { path: 'a', max_width: 2, limit: 3 }, 'celeriac:cache:cached:a:2:3'],
    ['cachedField', [], { user: { id: 7 } }, 'celeriac:cache:cachedField:7'],
  ])('%s with %j and %j has the key %s', async (task, args, kwargs, key) => {
    await call(task, args, kwargs);
    await until('the key', () => redis('EXISTS', key));
  });

  test("a resume's keyword replaces the positional argument of the paused job", async () => {
    await redis('SET', keys.pause('paused'), '1');
    await shop.app.sendTask('job', { args: ['a', 2], taskId: 'paused' });
    await until('the pause', async () => (await shop.app.asyncResult('paused').state()) === 'PAUSED');
    const resume = { resume_from_checkpoint: { next: 1 }, _job_metadata: { metadata: { resumed_from: 'paused' } } };
    expect(await call('job', [], { path: 'b', ...resume })).toEqual(['b', 2]);
  });

  test('an errback whose keyword leaves one parameter open gets the task id', async () => {
    await shop.app.sendTask('fail', { linkError: shop.app.signature('errback', { kwargs: { path: 'noted' } }) });
    await until('the errback', () => redis('EXISTS', 'noted'));
    expect(await redis('GET', 'noted')).toBe('string');
  });
});
