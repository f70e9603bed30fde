import { expect, test } from '@jest/globals';
import { stripVTControlCharacters } from 'node:util';
import { renderScreen, type ScreenModel } from '../../../../src/cli/events/event-screen.ts';
import { EventRates } from '../../../../src/events/rates.ts';
import { ClusterState } from '../../../../src/events/state.ts';

function model(overrides: Partial<ScreenModel> = {}): ScreenModel {
  const state = new ClusterState();
  const rates = new EventRates();
  const send = (type: string, fields: Record<string, unknown>): void => {
    const event = {
      type,
      hostname: 'w1@host',
      pid: 1,
      utcoffset: 0,
      timestamp: 1000,
      local_received: 1000,
      clock: 1,
      ...fields,
    };
    state.event(event);
    rates.record(type, 1000);
  };
  send('worker-online', { freq: 2, active: 3, processed: 12, loadavg: [0.5, 1, 2] });
  send('worker-online', { hostname: 'w2@host', freq: 2, local_received: 900 });
  send('task-received', { uuid: '0f6f2b9e-1', name: 'proj.tasks.add', args: '(1, 2)', kwargs: '{}' });
  send('task-succeeded', { uuid: '0f6f2b9e-1', result: '3', runtime: 0.25, clock: 2 });
  send('task-failed', { uuid: 'evil', name: 'bad\u001b[2J\nname', clock: 3 });
  const base = {
    version: '1.0',
    selected: null,
    page: null,
    prompt: null,
    width: 100,
    height: 24,
    hasColor: false,
    now: 1001,
  };
  return { ...base, state, rates, ...overrides };
}

test('the event screen fills the terminal exactly', () => {
  for (const [width, height] of [
    [100, 24],
    [40, 12],
    [200, 60],
  ] as const) {
    const lines = renderScreen(model({ width, height }));
    expect(lines).toHaveLength(height);
    expect(new Set(lines.map((line) => line.length))).toEqual(new Set([width]));
  }
});

test("the event screen shows each worker's status and load, and lists tasks newest first", () => {
  const lines = renderScreen(model());
  expect(lines[0]).toMatch(/^celeriac events 1\.0 .*events: 5 \(5\.0\/s\) tasks: 1 workers: 1\/2$/);
  expect(lines[3]).toMatch(/^w1@host .* online +3 +12 +0\.50 1\.00 2\.00 +1 s ago/);
  expect(lines[4]).toMatch(/^w2@host .* OFFLINE .* 101 s ago/);
  const tasks = lines.filter((line) => /SUCCESS|FAILURE/.test(line));
  expect(tasks[0]).toMatch(/^evil .* FAILURE/);
  expect(tasks[1]).toMatch(/^0f6f2b9e-1 +w1@host +proj\.tasks\.add +00:16:40 SUCCESS/);
});

test('control characters in events do not reach the terminal', () => {
  // oxlint-disable-next-line no-control-regex
  expect(renderScreen(model()).join('')).not.toMatch(/[\u0000-\u001f]/);
});

test('the footer shows the selected task, and a prompt replaces the key help', () => {
  const lines = renderScreen(model({ selected: '0f6f2b9e-1', prompt: 'New rate limit: 5' }));
  expect(lines.at(-3)).toMatch(/^Selected: name=proj\.tasks\.add args=\(1, 2\) kwargs=\{\} result=3 runtime=0\.25/);
  expect(lines.at(-1)).toMatch(/^New rate limit: 5/);
});

test('a detail page replaces the tables', () => {
  const lines = renderScreen(model({ page: { title: 'Traceback', lines: ['one\ntwo'] } }));
  expect(lines.slice(0, 4).map((line) => line.trim())).toEqual(['Traceback', '', 'one', 'two']);
  expect(lines.at(-1)).toMatch(/^Press any key/);
});

test('colors do not change the line widths', () => {
  // Since Node.js 22, `styleText` looks for itself whether the output is a terminal.
  const { stdout } = process;
  const { isTTY } = stdout;
  stdout.isTTY = true;
  const strip = (line: string): string => stripVTControlCharacters(line);
  const plain = renderScreen(model());
  const coloured = renderScreen(model({ hasColor: true }));
  stdout.isTTY = isTTY;
  expect(coloured.join('')).toContain('\u001b[');
  expect(coloured.map(strip)).toEqual(plain);
});
