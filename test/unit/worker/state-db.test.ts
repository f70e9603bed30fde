import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir, uptime } from 'node:os';
import { join } from 'node:path';
import { ConfigError } from '../../../src/errors.ts';
import { LimitedSet } from '../../../src/util/values/limited-set.ts';
import { StateDb } from '../../../src/worker/state-db.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';

let folder: string;
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'celeriac-state-'));
});
afterAll(() => rmSync(folder, { recursive: true }));

const revokes = (seconds = 1000): LimitedSet => new LimitedSet(100, seconds, uptime);

test('revoked ids and their timestamps survive a worker restart', () => {
  const path = join(folder, 'state');
  const before = revokes();
  const db = new StateDb(path, before, keepingLogger());
  db.start();
  before.add('old', uptime() - 900);
  before.add('new');
  db.stop();

  const after = revokes();
  const again = new StateDb(path, after, keepingLogger());
  again.start();
  expect([...after]).toEqual(['old', 'new']);
  const [, added] = [...after.entries()][0] as [string, number];
  expect(uptime() - added).toBeGreaterThan(899);
  expect(uptime() - added).toBeLessThan(960);
  again.stop();
  expect(readdirSync(folder)).toEqual(['state']);
});

test('revoked ids that expired while the worker was down are dropped, even across a reboot', () => {
  const path = join(folder, 'aged');
  const now = Date.now() / 1000;
  // The expiry is longer than the machine's uptime.
  const seconds = uptime() + 1000;
  writeFileSync(
    path,
    JSON.stringify({
      format: 'celeriac-state',
      version: 1,
      revoked: [['a', now - seconds - 1], ['b', now - uptime() - 5], ['c', now - 10], 7],
    }),
  );
  const set = revokes(seconds);
  const db = new StateDb(path, set, keepingLogger());
  db.start();
  expect(set.has('a')).toBe(false);
  expect(set.has('c')).toBe(true);
  expect(set.has('b')).toBe(true);
  db.stop();
});

test.each([
  ['Python’s', '\x80\x04\x95 pickled'],
  ['another program’s', '{"revoked": []}'],
])('a state file of %s format is rejected and left unchanged', (_what, text) => {
  const path = join(folder, 'foreign');
  writeFileSync(path, text);
  expect(() => new StateDb(path, revokes(), keepingLogger()).start()).toThrow(ConfigError);
  expect(readFileSync(path, 'utf8')).toBe(text);
});

test('a failure to write the state file is logged once and does not throw', () => {
  const lines: string[] = [];
  const path = join(folder, 'gone', 'state');
  const set = revokes();
  const db = new StateDb(path, set, keepingLogger(lines));
  set.add('a');
  db.stop();
  db.stop();
  expect(lines).toEqual([`ERROR statedb: cannot write ${path}`]);
});

test('an unwritable state file causes a ConfigError at startup', () => {
  const path = join(folder, 'no-such-folder', 'state');
  const start = (): void => new StateDb(path, revokes(), keepingLogger()).start();
  expect(start).toThrow(ConfigError);
  expect(start).toThrow(`--statedb: cannot write ${path}: the folder `);
});
