/**
 * Allows for the Python app's version of Celery. celeriac gives each setting the effect that it has in Celery 5.7, so a
 * value that an earlier version accepts but treats differently must not be copied as it is. Settings that the version
 * does not declare at all are reported by python/celeriac_settings.py.
 */
import { isObjectNotArray } from '../../util/values/objects.ts';
import type { Finding, PythonApp } from './python-app.ts';

/** The versions from which these settings have an effect. Celery: app/amqp.py, 5.3.0; backends/base.py, 5.7.0. */
const EFFECTIVE_FROM = { task_compression: '5.3', result_compression: '5.7' };
/** Task options that came with Celery 5.7, but that an annotation can set in any version. Celery: app/task.py, 5.7.0. */
const NEW_OPTIONS = new Set(['retry_on_worker_lost']);
const BACKEND_OPTIONS = 'result_backend_transport_options';

type VersionedSettings = Pick<PythonApp, 'celery' | 'settings'>;

const isBefore = ({ celery }: VersionedSettings, version: string): boolean =>
  celery.localeCompare(version, 'en', { numeric: true }) < 0;

/** Returns the settings with which celeriac behaves as the app does. Adds those that it leaves out to `findings`. */
export function effectiveSettings(app: VersionedSettings, findings: Finding[]): PythonApp['settings'] {
  const ignored = Object.entries(EFFECTIVE_FROM).filter(([name, from]) => app.settings[name] && isBefore(app, from));
  for (const [subject, from] of ignored) findings.push({ kind: 'version', subject, details: [`needs Celery ${from}`] });
  const kept = Object.entries(app.settings).filter(([name]) => !ignored.some(([subject]) => subject === name));
  return Object.fromEntries(kept.map(([name, value]) => [name, effectiveValue(app, name, value, findings)]));
}

function effectiveValue(app: VersionedSettings, name: string, value: unknown, findings: Finding[]): unknown {
  if (name === BACKEND_OPTIONS) return effectiveBackendOptions(app, value, findings);
  return name === 'task_annotations' && isBefore(app, '5.7') ? withoutNewOptions(value, findings) : value;
}

/** @param annotations - a table of options by task, or a list of such tables */
function withoutNewOptions(annotations: unknown, findings: Finding[]): unknown {
  if (Array.isArray(annotations)) return annotations.map((table) => withoutNewOptions(table, findings));
  if (!isObjectNotArray(annotations)) return annotations;
  const entries = Object.entries(annotations).map(([task, options]) => {
    if (!isObjectNotArray(options)) return [task, options];
    const details = [...NEW_OPTIONS].flatMap((name) => (name in options ? `${name} of ${task} needs Celery 5.7` : []));
    if (details.length > 0) findings.push({ kind: 'version', subject: 'task_annotations', details });
    return [task, Object.fromEntries(Object.entries(options).filter(([name]) => !NEW_OPTIONS.has(name)))];
  });
  return Object.fromEntries(entries);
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
  return [{ kind: 'uncallable', subject: 'ignore_result', details: ignoring.map(({ name }) => name) }];
}
