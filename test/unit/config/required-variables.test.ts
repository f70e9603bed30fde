/** When a worker refuses to start without a setting that `adopt` has left to a variable. */
import { expect, jest, test } from '@jest/globals';
import { Celeriac } from '../../../src/app/app.ts';
import { startWorker } from '../../../src/app/start-worker.ts';
import { resolveConfig, type ConfigSources } from '../../../src/config/config.ts';
import { assertRequiredSettings } from '../../../src/config/required-variables.ts';

const URL = 'redis://127.0.0.1:1/0';

function assertWith(variable: string, { env = {}, ...sources }: ConfigSources): void {
  const replaced = jest.replaceProperty(process, 'env', env);
  try {
    assertRequiredSettings(resolveConfig({ ...sources, env, module: { celeriac_required_variables: [variable] } }));
  } finally {
    replaced.restore();
  }
}

test.each<[string, ConfigSources]>([
  ['CELERY_BROKER_URL', {}],
  ['CELERY_RESULT_BACKEND', {}],
  ['CELERY_RESULT_BACKEND', { env: { CELERY_BROKER_URL: URL, CELERY_RESULT_BACKEND: '', REDIS_URL: URL } }],
  ['CELERIAC_ONCE_URL', { env: { REDIS_URL: URL } }],
])('%s has no source in %j', (variable, sources) => {
  expect(() => assertWith(variable, sources)).toThrow(`Set ${variable} to Python's value`);
});

test.each<[string, ConfigSources]>([
  ['CELERY_BROKER_URL', { env: { CELERY_BROKER_URL: URL } }],
  ['CELERY_BROKER_URL', { env: { REDIS_URL: URL } }],
  ['CELERY_BROKER_URL', { explicit: { brokerReadUrl: URL, brokerWriteUrl: URL } }],
  ['CELERY_BROKER_READ_URL', { cli: { broker_url: URL } }],
  ['CELERY_RESULT_BACKEND', { env: { REDIS_URL: URL } }],
  ['CELERY_RESULT_BACKEND', { explicit: { resultBackend: 'disabled' } }],
  ['CELERY_RESULT_BACKEND', { explicit: { resultBackend: null } }],
  ['SHOP_TOKEN', {}],
])('a worker that requires %s may start with %j', (variable, sources) => {
  expect(() => assertWith(variable, sources)).not.toThrow();
});

test('startWorker refuses before it connects', async () => {
  const app = new Celeriac('shop', { brokerUrl: URL, celeriacRequiredVariables: ['CELERIAC_ONCE_URL'] });
  await expect(startWorker(app)).rejects.toThrow("Set CELERIAC_ONCE_URL to Python's value");
});
