import { describe, expect, test } from '@jest/globals';
import { autoscaleOf, poolOf, settingsOf, umaskOf } from '../../../../src/cli/worker/worker-settings.ts';
import { resolveConfig } from '../../../../src/config/config.ts';

describe('the worker’s options as settings', () => {
  test('each option overrides its setting', () => {
    const config = resolveConfig({
      explicit: { worker_concurrency: 1, task_time_limit: 1 },
      cli: settingsOf({ concurrency: 5, timeLimit: 2.5, disablePrefetch: true, events: true, umask: 0o22 }, []),
    });
    expect(config).toMatchObject({
      workerConcurrency: 5,
      taskTimeLimit: 2.5,
      workerDisablePrefetch: true,
      workerSendTaskEvents: true,
      workerUmask: '022',
      workerPrefetchMultiplier: 4,
    });
  });

  test('name=value arguments after the options are read as settings, as in Celery', () => {
    expect(
      settingsOf({}, [
        'task_acks_late=true',
        'worker.prefetch_multiplier=2',
        'send_task_events=1',
        'accept_content=json,yaml',
      ]),
    ).toMatchObject({
      task_acks_late: true,
      worker_prefetch_multiplier: 2,
      worker_send_task_events: true,
      accept_content: ['json', 'yaml'],
    });
  });

  test.each([
    ['tasks_acks_late=1', 'unknown setting "tasks_acks_late", did you mean "task_acks_late"?'],
    ['prefork', '"prefork" is not a setting; write name=value'],
    ['./tasks.mjs', '"./tasks.mjs" is not a setting; specify the module of your app with -A ./tasks.mjs'],
  ])('%s is a usage error', (text, message) => {
    expect(() => settingsOf({}, [text])).toThrow(message);
    expect(() => settingsOf({}, [text])).toThrow(expect.objectContaining({ exitCode: 2 }));
  });

  test.each([
    [null, 'async'],
    ['gevent', 'async'],
    ['auto', 'async'],
    ['Solo', 'solo'],
    ['prefork', 'prefork'],
    ['processes', 'prefork'],
    ['threads', 'threads'],
  ])('the pool option %j selects the %s pool', (setting, pool) => {
    expect(poolOf(setting)).toBe(pool);
  });

  test('an unknown pool is a usage error', () => {
    expect(() => poolOf('turbo')).toThrow(expect.objectContaining({ exitCode: 2 }));
  });

  test.each([
    [{}, 'prefork', undefined],
    [{ worker_autoscale_max: 10 }, 'prefork', { max: 10, min: 1 }],
    [{ worker_autoscale_max: 10, worker_autoscale_min: 3 }, 'threads', { max: 10, min: 3 }],
    [{ worker_autoscale_max: 2, worker_autoscale_min: 3 }, 'async', { max: 2, min: 2 }],
    [{ worker_autoscale_max: 2, worker_autoscale_min: 0 }, 'async', { max: 2, min: 1 }],
  ] as const)('the settings %j with pool %s give the autoscale range %j', (explicit, pool, range) => {
    expect(autoscaleOf(resolveConfig({ explicit }), pool)).toEqual(range);
  });

  test('autoscaling the solo pool is a usage error', () => {
    const config = resolveConfig({ explicit: { worker_autoscale_max: 10 } });
    expect(() => autoscaleOf(config, 'solo')).toThrow(expect.objectContaining({ exitCode: 2 }));
  });
});

test('an invalid worker_umask is rejected with an error that names the setting', () => {
  expect([umaskOf(null), umaskOf('022'), umaskOf('18')]).toEqual([undefined, 0o22, 18]);
  expect(() => umaskOf('888')).toThrow('worker_umask must be an octal number with a leading 0, as "022", not "888"');
});
