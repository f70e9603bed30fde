/** What `adopt` carries over from a Python app, and how `--check` notices that it is gone. */
import { expect, test } from '@jest/globals';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { AdoptedFolder } from '../../../../src/cli/adopt/folder.ts';
import type { Finding } from '../../../../src/cli/adopt/python-app.ts';
import { adopt, convertSettings } from '../../../../src/cli/adopt/settings.ts';
import { tempFolder } from '../../../support/cleanup.ts';

test('a Python object in a setting is left out and reported, and the other entries stay', () => {
  const findings: Finding[] = [];
  const options = { max_retries: 5, retry_errors: { __python__: 'shop.Flaky' } };
  expect(convertSettings({ task_publish_retry_policy: options }, findings)).toEqual({
    task_publish_retry_policy: { max_retries: 5 },
  });
  expect(findings).toEqual([
    { kind: 'setting', subject: 'task_publish_retry_policy', details: ['retry_errors: shop.Flaky is a Python object'] },
  ]);
});

test('a route loses only the fields that celeriac does not accept, and a lost destination is a blocker', () => {
  const findings: Finding[] = [];
  const routes = {
    notify: { queue: 'notify', rate_limit: '10/m', priority: 'high' },
    'video.*': { queue: { name: 'video' }, exchange: 'media', exchange_type: 'topic' },
    lazy: { queue: { __python__: 'shop.Lazy' }, priority: 3 },
  };
  expect(convertSettings({ task_routes: routes }, findings)).toEqual({
    task_routes: {
      notify: { queue: 'notify' },
      'video.*': { queue: 'video', exchange: 'media' },
      lazy: { priority: 3 },
    },
  });
  expect(findings).toEqual([
    { kind: 'route', subject: 'notify', details: ['rate_limit'] },
    { kind: 'route', subject: 'notify', details: ['priority'] },
    { kind: 'route', subject: 'video.*', details: ['exchange_type'] },
    { kind: 'route', subject: 'lazy', details: ['queue'], isBlocker: true },
  ]);
});

test('a deleted settings.json is a difference, even if the Python app has not changed', () => {
  const path = tempFolder();
  const adoption = adopt({ name: 'shop', celery: '5.6.3', settings: {}, tasks: [], needs: {}, findings: [] });
  new AdoptedFolder(path).update({ 'settings.json': '{}' }, adoption, []);
  expect(new AdoptedFolder(path).differences(adoption, [])).toEqual([]);
  rmSync(join(path, 'settings.json'));
  expect(new AdoptedFolder(path).differences(adoption, [])).toEqual([
    `${join(path, 'settings.json')} is missing`,
    'Run celeriac adopt without --check.',
  ]);
});
