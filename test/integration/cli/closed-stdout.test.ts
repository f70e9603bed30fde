/** Commands whose stdout is closed before they print anything, as can happen when piped to `head`. */
import { expect, test } from '@jest/globals';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { onCleanup, useRedis } from '../../support/fixture.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const main = join(root, 'dist', 'cli', 'main.js');
const app = join(root, 'test', 'fixtures', 'apps', 'interop.mjs');

const server = useRedis();

test.each([['events', '--dump'], ['report'], ['python-stub'], ['jobs', 'list']])(
  'celeriac %s exits without an error if its stdout is closed',
  async (...command) => {
    const broker = server.freshDb();
    // The test runner's variables would cause warnings about unknown settings.
    const own = Object.entries(process.env).filter(([name]) => !name.startsWith('CELERIAC_TEST_'));
    const env = { ...Object.fromEntries(own), INTEROP_BROKER: broker, INTEROP_BACKEND: broker };
    const child = spawn(process.execPath, [main, '-A', app, ...command], { env, stdio: ['ignore', 'pipe', 'pipe'] });
    onCleanup(() => child.kill('SIGKILL'));
    child.stdout.destroy();
    const said = text(child.stderr);
    const [code] = (await once(child, 'exit')) as [number | null];
    expect([code, await said]).toEqual([0, '']);
  },
);
