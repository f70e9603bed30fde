/** The settings that `adopt` writes, as people may edit them. The keys of locks are compared with Python's in test/interop. */
import { expect, test } from '@jest/globals';
import { Celeriac, TASK_OPTIONS } from '../../../src/app/app.ts';
import { pythonTasks } from '../../../src/tasks/python-tasks.ts';
import { settingsWarnings } from '../../../src/worker/settings-warnings.ts';

test("call options override the Python decorator's options, which override the routes", () => {
  const { sender } = new Celeriac('shop', {
    taskRoutes: { '*': { queue: 'routed', priority: 9 } },
    celeriacPythonTasks: { mail: { queue: 'web', time_limit: 5 } },
  });
  expect(sender.routed('mail', {})).toEqual({ queue: 'web', priority: 9, timeLimit: 5 });
  expect(sender.routed('mail', { queue: 'own' })).toMatchObject({ queue: 'own' });
  expect(sender.routed('constructor', {})).toEqual({ queue: 'routed', priority: 9 });
});

test.each([
  ['web', 'its options must be an object'],
  [{ queu: 'web' }, 'unknown option "queu" (did you mean "queue"?)'],
  [{ priority: 'high' }, 'the option priority must be'],
  [{ max_retries: 1 }, 'maxRetries belongs in task_annotations'],
  [{ python_lock: { library: 'once' } }, 'the option pythonLock.library must be'],
  [{ python_lock: { library: 'celery-once', key: ['a'] } }, 'pythonLock: unknown option "key" (did you mean "keys"?)'],
])('celeriac_python_tasks rejects the options %j', (options, error) => {
  expect(() => pythonTasks({ mail: options }, TASK_OPTIONS)).toThrow(`celeriac_python_tasks: task "mail": ${error}`);
});

test('a worker warns if a variable listed in celeriacRequiredVariables is not set', async () => {
  const app = new Celeriac('shop', { celeriacRequiredVariables: ['PATH', 'SHOP_UNSET'] });
  app.configure({ env: {} });
  expect(await settingsWarnings(app)).toEqual([expect.stringContaining('the variable SHOP_UNSET is not set')]);
});
