/** A worker's process outlives errors that are not its own, but not its `--reload` parent. */
import { expect, test } from '@jest/globals';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { launch } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const dist = join(import.meta.dirname, '..', '..', '..', 'dist');
const server = useRedis();

async function start(args: readonly string[], ready: RegExp) {
  const url = server.freshDb();
  const module = join(tempFolder(), 'tasks.mjs');
  writeFileSync(
    module,
    `import { Celeriac } from '${pathToFileURL(join(dist, 'index.js')).href}';
    export const app = new Celeriac('shop', { brokerUrl: '${url}', resultBackend: '${url}' });
    app.task('add', (a, b) => a + b);
    app.task('careless', () => {
      Promise.reject(new Error('rejected'));
      setImmediate(() => { throw new Error('thrown'); });
    });`,
  );
  const words = [join(dist, 'cli', 'main.js'), '-b', url, '-A', module, 'worker', '-l', 'info', '--without-mingle'];
  const worker = await launch(process.execPath, [...words, ...args], process.env, ready);
  return { worker, client: autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url })) };
}

test('a --reload worker logs the errors that a task leaves behind, and stops if its parent is killed', async () => {
  const { worker, client } = await start(['--reload', '-Q', 'celery,mails letters'], / ready\./u);
  expect(worker.output()).toContain('-Q: "mails letters" is one queue; to name several, put commas between them');
  const { id } = await client.sendTask('careless');
  for (const what of ['Unhandled rejection', 'Uncaught exception'])
    await until(what, () => worker.output().includes(`${what} left behind by task careless[${id}]`));
  await worker.kill();
  // The worker shares its parent's pipes, so they close only when it has exited too.
  await worker.ended;
  expect(worker.output()).toContain('Warm shutdown');
});

(existsSync('/dev/full') ? test : test.skip)(
  'a worker whose log file is on a full disk says so once on stderr, and runs tasks',
  async () => {
    const { worker, client } = await start(['--logfile', '/dev/full'], /cannot be written/u);
    expect(await (await client.sendTask('add', { args: [1, 2] })).get({ timeout: 60 })).toBe(3);
    expect(await worker.stop()).toBe(0);
    expect(
      worker.output().match(/The log file \/dev\/full cannot be written, so its lines are lost: ENOSPC/gu),
    ).toHaveLength(1);
  },
);
