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
