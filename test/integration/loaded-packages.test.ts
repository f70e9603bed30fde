/** Dependencies are loaded lazily: a program loads only the packages of the features that it uses. */
import { beforeAll, expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { tempFolder, useRedis } from '../support/fixture.ts';
import { startWorker } from '../support/processes.ts';

const root = join(import.meta.dirname, '..', '..');
const index = JSON.stringify(pathToFileURL(join(root, 'dist', 'index.js')).href);
const preload = pathToFileURL(join(root, 'test', 'fixtures', 'loaded-packages.mjs')).href;
let folder: string;
const server = useRedis();

beforeAll(() => {
  folder = tempFolder();
});

const environment = (name: string) => ({
  NODE_OPTIONS: `--import=${preload}`,
  LOADED_PACKAGES: join(folder, name),
});

/** `wanted` and all that they depend on, at any depth. `debug` also loads supports-color where that is installed. */
function withDependencies(wanted: string[]): Set<string> {
  const { packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')) as {
    packages: Record<string, { dependencies?: Record<string, string> }>;
  };
  const all = new Set([...wanted, 'supports-color']);
  for (const name of all) {
    const own = Object.entries(packages).filter(([path]) => `${path}/`.startsWith(`node_modules/${name}/`));
    for (const dependency of own.flatMap(([, { dependencies = {} }]) => Object.keys(dependencies))) all.add(dependency);
  }
  return all;
}

function expectLoaded(name: string, wanted: string[]): void {
  const paths = readFileSync(join(folder, name), 'utf8');
  expect(paths).toContain('/dist/index.js');
  // The first name in a path: a nested package belongs to the one that contains it.
  const loaded = new Set(
    Array.from(paths.matchAll(/^.*?node_modules\/((?:@[^/]+\/)?[^/\n]+)/gmu), ([, found = '']) => found),
  );
  const allowed = withDependencies(wanted);
  expect([...loaded]).toEqual(expect.arrayContaining(wanted));
  expect([...loaded].filter((found) => !allowed.has(found))).toEqual([]);
}

test("import 'celeriac' loads only ioredis and uuid", () => {
  const program = `const { Celeriac } = await import(${index});
    new Celeriac('shop', { brokerUrl: 'redis://localhost' }).task('add', (first, second) => first + second).s(1, 2);`;
  execFileSync(process.execPath, ['--input-type=module', '--eval', program], {
    env: { ...process.env, ...environment('client') },
  });
  expectLoaded('client', ['ioredis', 'uuid']);
});

test('a plain worker loads only commander, ioredis, uuid and winston', async () => {
  const app = join(folder, 'app.mjs');
  writeFileSync(
    app,
    `import { Celeriac } from ${index};
     export const app = new Celeriac('shop');
     app.task('add', (first, second) => first + second);`,
  );
  const broker = server.freshDb();
  const env = { CELERY_BROKER_URL: broker, CELERY_RESULT_BACKEND: broker, ...environment('worker') };
  const worker = await startWorker({ broker }, { app, env });
  expect(await worker.stop()).toBe(0);
  expectLoaded('worker', ['commander', 'ioredis', 'uuid', 'winston']);
});
