/** `celeriac call` sends a task as the app's own code would. */
import { expect, test } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { testPort } from '../../support/channel.ts';
import { tempFolder, useRedis } from '../../support/fixture.ts';
import { runCommand } from './run-command.ts';

const server = useRedis();

test.each([
  ["the app's serializer", ['add'], 'application/x-msgpack'],
  ["the app's serializer for a task of another worker", ['python.add'], 'application/x-msgpack'],
  ["the task's own serializer", ['label'], 'application/x-yaml'],
  ['the serializer of its flag', ['label', '--serializer', 'json'], 'application/json'],
])('call uses %s', async (_, args, contentType) => {
  const [url, module] = [server.freshDb(), join(tempFolder(), 'tasks.mjs')];
  writeFileSync(
    module,
    `import { Celeriac } from ${JSON.stringify(join(import.meta.dirname, '../../../src/index.ts'))};
    export const app = new Celeriac('shop', { taskSerializer: 'msgpack' });
    app.task('add', (a, b) => a + b);
    app.task('label', { serializer: 'yaml' }, (a, b) => [a, b]);`,
  );
  expect(await runCommand(url, '-A', module, 'call', ...args, '--args', '[2, 1.0]')).toMatchObject({ code: 0 });
  const message = JSON.parse((await testPort(url).command('LPOP', 'celery')) as string) as object;
  expect(message).toMatchObject({ 'content-type': contentType });
});
