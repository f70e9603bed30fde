/** A worker under npm, which forwards a signal only if the script uses `exec`, and then also one from the terminal. */
import { beforeAll, expect, test } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { launch } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const command = `${join(root, 'dist', 'cli', 'main.js')} -A ${join(root, 'test', 'fixtures', 'apps', 'interop.mjs')}`;

const server = useRedis();
let folder: string;
beforeAll(() => {
  folder = tempFolder();
});

test('a worker does a warm shutdown when the npm process that started it exits', async () => {
  const scripts = { worker: `node ${command} worker -l info` };
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ name: 'shop', private: true, scripts }));
  const broker = server.freshDb();
  const env = { ...process.env, INTEROP_BROKER: broker, INTEROP_BACKEND: broker };
  const npm = await launch('npm', ['--prefix', folder, 'run', 'worker'], env, / ready\./);
  // This also waits for the worker, because the output stays open until the last writer exits.
  await npm.stop();
  expect(npm.output()).toContain('worker: Warm shutdown (MainProcess)');
});

/** Sends the terminal's signal as soon as that of npm arrives. A busy machine could put over a second between two other senders. */
const TERMINAL = `
import { writeSync } from 'node:fs';
const { emit } = process;
let count = 0;
process.emit = function (name, ...args) {
  if (name === 'SIGINT' && (count += 1) === 1) process.kill(process.pid, 'SIGINT');
  else if (name === 'SIGINT') writeSync(2, 'the second signal');
  return emit.call(this, name, ...args);
};`;

test('one Ctrl+C, which the terminal and npm both deliver, lets the running task finish', async () => {
  writeFileSync(join(folder, 'terminal.mjs'), TERMINAL);
  const scripts = { worker: `exec node --import ./terminal.mjs ${command} worker -l info` };
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ name: 'shop', private: true, scripts }));
  const broker = server.freshDb();
  const env = { ...process.env, INTEROP_BROKER: broker, INTEROP_BACKEND: broker };
  const npm = await launch('npm', ['--prefix', folder, 'run', 'worker'], env, / ready\./);
  const app = autoClose(new Celeriac('shop', { brokerUrl: broker, resultBackend: broker }));
  const gate = closedGate();
  const result = await app.sendTask('tasks.gated', { args: [gate.path] });
  await until('it runs', () => gate.hasBegun());
  await npm.kill('SIGINT');
  for (const text of ['Warm shutdown', 'the second signal']) await until(text, () => npm.output().includes(text));
  gate.open();
  await npm.ended;
  expect(npm.output()).not.toContain('will terminate all');
  expect(await result.state()).toBe('SUCCESS');
});
