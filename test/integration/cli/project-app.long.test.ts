/** Commands that only query Redis take its address from the project's app, and exit when they are done. */
import { beforeAll, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { tempFolder, useRedis } from '../../support/fixture.ts';
import { launch } from '../../support/processes.ts';

const dist = join(import.meta.dirname, '..', '..', '..', 'dist');
const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(?:CELER|REDIS)/u.test(name)));

const server = useRedis();
let folder: string;

beforeAll(() => {
  folder = tempFolder();
});

function celeriac(...args: string[]): Promise<{ stdout: string; stderr: string }> {
  return promisify(execFile)(process.execPath, [join(dist, 'cli', 'main.js'), ...args], { cwd: folder, env });
}

test("commands find the project's app, and exit even if its module keeps a timer running", async () => {
  const url = server.freshDb();
  // Starts with a byte order mark, as Windows editors write it.
  writeFileSync(join(folder, 'package.json'), '\uFEFF{ "name": "shop" }');
  writeFileSync(
    join(folder, 'tasks.mjs'),
    `import { Celeriac } from ${JSON.stringify(pathToFileURL(join(dist, 'index.js')).href)};
    export const app = new Celeriac('shop', { brokerUrl: ${JSON.stringify(url)} });
    setInterval(() => undefined, 1000);`,
  );
  expect((await celeriac('list', 'bindings')).stdout).toContain('Routing Key');
  expect((await celeriac('report')).stdout).toContain(`transport:${url}`);
  // This queue is named like a long-running command, which must not keep the process alive.
  expect((await celeriac('purge', '-f', '-Q', 'beat')).stdout).toContain('No messages purged');
  const manager = await launch(
    process.execPath,
    [
      join(dist, 'cli', 'main.js'),
      '--workdir',
      folder,
      '--result-backend',
      url,
      'manager',
      '--port',
      '0',
      '--open-access',
    ],
    env,
    / ready at /u,
  );
  expect(await manager.stop()).toBe(0);
});

test("a command does not load the project's app if -b gives the broker", async () => {
  writeFileSync(join(folder, 'tasks.mjs'), 'export const nothing = 1;');
  const { stdout, stderr } = await celeriac('-b', server.freshDb(), 'list', 'bindings');
  expect(stdout).toContain('Routing Key');
  expect(stderr).toBe('');
});

test('a command that prefers REDIS_URL to the app in its folder says so on stderr', async () => {
  const url = server.freshDb();
  const project = tempFolder();
  const stderrOf = async (more: NodeJS.ProcessEnv): Promise<string> => {
    const options = { cwd: project, env: { ...env, REDIS_URL: url, ...more } };
    const { stdout, stderr } = await promisify(execFile)(
      process.execPath,
      [join(dist, 'cli', 'main.js'), 'report'],
      options,
    );
    expect(stdout).toContain(`transport:${url}`);
    return stderr;
  };
  expect(await stderrOf({})).toBe('');
  writeFileSync(join(project, 'tasks.mjs'), 'throw new Error("must not be loaded");');
  expect(await stderrOf({})).toBe(
    `warning: using the broker ${url} from REDIS_URL. To use the settings of your app, as its worker does, add -A ./tasks.mjs\n`,
  );
  // This variable overrides the app's broker in the worker too.
  expect(await stderrOf({ CELERY_BROKER_URL: url })).toBe('');
});
