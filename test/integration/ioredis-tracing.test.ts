/**
 * celeriac's Redis commands are hidden from ioredis' tracing. Sentry creates a span for each traced command, which
 * would add a trace per second even on an idle worker.
 */
import { expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { useRedis } from '../support/fixture.ts';

const index = JSON.stringify(pathToFileURL(join(import.meta.dirname, '..', '..', 'dist', 'index.js')).href);
const server = useRedis();

test("celeriac's Redis commands do not appear on the tracing channels of ioredis", async () => {
  const program = `
    import { tracingChannel } from 'node:diagnostics_channel';
    const told = [];
    for (const kind of ['command', 'batch'])
      tracingChannel('ioredis:' + kind).subscribe({ start: () => told.push(kind) });
    const { Celeriac } = await import(${index});
    const app = new Celeriac('shop', { brokerUrl: process.env.URL });
    await app.sendTask('add');
    await app.close();
    console.log(told.length);`;
  const options = { encoding: 'utf8', env: { ...process.env, URL: server.freshDb() } } as const;
  expect(execFileSync(process.execPath, ['--input-type=module', '-e', program], options).trim()).toBe('0');
});
