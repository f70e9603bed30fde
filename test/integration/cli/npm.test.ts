/** npm and npx exit on SIGTERM without forwarding it. A worker that they started must detect this and stop. */
import { beforeAll, expect, test } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { tempFolder, useRedis } from '../../support/fixture.ts';
import { launch } from '../../support/processes.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const command = `node ${join(root, 'dist', 'cli', 'main.js')} -A ${join(root, 'test', 'fixtures', 'apps', 'interop.mjs')}`;

const server = useRedis();
let folder: string;
beforeAll(() => {
  folder = tempFolder();
});

test('a worker does a warm shutdown when the npm process that started it exits', async () => {
  const scripts = { worker: `${command} worker -l info` };
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ name: 'shop', private: true, scripts }));
  const broker = server.freshDb();
  const env = { ...process.env, INTEROP_BROKER: broker, INTEROP_BACKEND: broker };
  const npm = await launch('npm', ['--prefix', folder, 'run', 'worker'], env, / ready\./);
  // This also waits for the worker, because the output stays open until the last writer exits.
  await npm.stop();
  expect(npm.output()).toContain('worker: Warm shutdown (MainProcess)');
});
