/**
 * Allows for the Python app's version of Celery. celeriac gives each setting the effect that it has in Celery 5.7, so a
 * value that an earlier version accepts but treats differently must not be copied as it is. Settings that the version
 * does not declare at all are reported by python/celeriac_settings.py.
 */
import { isObjectNotArray } from '../../util/values/objects.ts';
import type { Finding, PythonApp } from './python-app.ts';

/** The versions from which these settings have an effect. Celery: app/amqp.py, 5.3.0; backends/base.py, 5.7.0. */
const EFFECTIVE_FROM = { task_compression: '5.3', result_compression: '5.7' };
const BACKEND_OPTIONS = 'result_backend_transport_options';

type VersionedSettings = Pick<PythonApp, 'celery' | 'settings'>;

const isBefore = ({ celery }: VersionedSettings, version: string): boolean =>
  celery.localeCompare(version, 'en', { numeric: true }) < 0;

/** Returns the settings with which celeriac behaves as the app does. Adds those that it leaves out to `findings`. */
export function effectiveSettings(app: VersionedSettings, findings: Finding[]): PythonApp['settings'] {
  const ignored = Object.entries(EFFECTIVE_FROM).filter(([name, from]) => app.settings[name] && isBefore(app, from));
  for (const [subject, from] of ignored) findings.push({ kind: 'version', subject, details: [`needs Celery ${from}`] });
  const kept = Object.entries(app.settings).filter(([name]) => !ignored.some(([subject]) => subject === name));
  return Object.fromEntries(
    kept.map(([name, value]) => [
      name,
      name === BACKEND_OPTIONS ? effectiveBackendOptions(app, value, findings) : value,
    ]),
  );
}

/** Celery: _add_global_keyprefix in backends/base.py, 5.3.0 and 5.5.0. */
function effectiveBackendOptions(app: VersionedSettings, options: unknown, findings: Finding[]): unknown {
  if (!isObjectNotArray(options)) return options;
  const { global_keyprefix: prefix, ...others } = options;
  if (typeof prefix !== 'string' || prefix === '' || !isBefore(app, '5.5')) return options;
  // Before 5.5, an underscore is appended even if the prefix ends with a separator.
  if (!isBefore(app, '5.3')) return /[:_.-]$/u.test(prefix) ? { ...options, global_keyprefix: `${prefix}_` } : options;
  findings.push({ kind: 'version', subject: BACKEND_OPTIONS, details: ['global_keyprefix needs Celery 5.3'] });
  return others;
}

/**
 * Names the tasks for whose result `task.call` would wait forever. It sends them with `ignore_result` false, which Celery
 * obeys from 5.6.3, and keeps for a retry from 5.7. Celery: get_actual_ignore_result in app/task.py, 5.7.0.
 */
export function uncallableTasks(app: PythonApp): Finding[] {
  const { settings, tasks } = app;
  const ignoring = tasks.filter(({ options }) => options['ignore_result'] ?? settings['task_ignore_result']);
  if (ignoring.length === 0 || !settings['result_backend'] || !isBefore(app, '5.7')) return [];
  const subject = isBefore(app, '5.6.3') ? 'ignore_result' : 'ignore_result, if the task retries';
  return [{ kind: 'uncallable', subject, details: ignoring.map(({ name }) => name) }];
}
