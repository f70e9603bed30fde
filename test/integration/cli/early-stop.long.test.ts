/** SIGTERM at any point during a service's startup makes it exit with code 0 and log no error. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { tempFolder, useRedis } from '../../support/fixture.ts';
import { launch, type RunningWorker } from '../../support/processes.ts';
import { named, Proxy } from '../../support/proxy.ts';
import { until } from '../../support/until.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const interop = join(root, 'test', 'fixtures', 'apps', 'interop.mjs');

const server = useRedis();
let folder: string;

beforeAll(() => {
  folder = tempFolder();
});

function start(app: string, command: readonly string[], broker: string, node = ''): Promise<RunningWorker> {
  const env = { ...process.env, INTEROP_BROKER: broker, INTEROP_BACKEND: broker, NODE_OPTIONS: node };
  return launch(process.execPath, [join(root, 'dist', 'cli', 'main.js'), '-A', app, ...command], env, null);
}

const schedule = join(tempFolder(), 'schedule');
const worker = ['worker'];
const manager = ['manager', '--port', '0', '--open-access'];

describe.each([
  ['worker', worker],
  ['beat', ['beat', '-s', schedule]],
  ['manager', manager],
])('celeriac %s', (_name, command) => {
  test('exits cleanly on a signal that arrives right after its handler is installed', async () => {
    const hook = join(folder, 'hook.mjs');
    writeFileSync(hook, `process.once('newListener', (name) => setImmediate(() => process.kill(process.pid, name)));`);
    const service = await start(interop, command, server.url, `--import=${hook}`);
    // Newer versions of Node.js load all modules before they handle signals, so the service may have started.
    expect([await service.ended, service.output()]).toEqual([0, expect.not.stringMatching(/ERROR|CRITICAL|Error:/u)]);
  });

  test('exits cleanly on SIGTERM while it loads the app', async () => {
    const begun = join(folder, `${command[0]}-begun`);
    const app = `${begun}.mjs`;
    const source = `import { writeFileSync } from 'node:fs';
      writeFileSync(${JSON.stringify(begun)}, '');
      await new Promise(() => setInterval(() => undefined, 1000));`;
    writeFileSync(app, source);
    const service = await start(app, command, server.url);
    await until('the app to be loaded', () => existsSync(begun));
    expect([await service.stop(), service.output()]).toEqual([0, '']);
  });
});

test.each([
  ['worker', worker],
  ['worker -P prefork -B', [...worker, '-P', 'prefork', '-B', '-s', schedule]],
  ['manager', manager],
])('celeriac %s exits cleanly on SIGTERM while it waits for Redis to reply', async (_name, command) => {
  const proxy = await Proxy.start(server.freshDb());
  const held = proxy.hold('command', named('INFO'));
  const service = await start(interop, command, proxy.url);
  await held;
  expect([await service.stop(), service.output()]).toEqual([0, expect.not.stringMatching(/ERROR|CRITICAL|Error:/u)]);
});
