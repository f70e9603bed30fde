/** Hashes files and the parts of a Python app for adopt.lock, and finds the parts that have changed since. */
import { createHash } from 'node:crypto';
import { environmentVariable, type SettingName } from '../../config/table.ts';
import { exactJson } from './exact-json.ts';
import type { Adoption } from './settings.ts';
import { inStableOrder } from './stable-order.ts';

export type Fingerprints = Readonly<Record<string, string>>;

/** The findings that are compared. The others depend on the environment, or follow from the settings or tasks. */
const NOT_CARRIED_OVER = /^(?:backend|base|bootstep|errback|lock|serializer|signal|router?|setting|option)$/u;
const BLOCKERS = /^(?:table|tenant|store|health)$/u;

/**
 * Returns a short hash of a file's content. Line endings are normalized first, because Git may have converted them. The
 * concurrency in settings.json is left out, so that tuning it is no edit, and causes no `.new` file.
 */
export function fingerprint(text: string): string {
  const compared = text.replaceAll('\r\n', '\n').replace(/^\{\n {2}"worker_concurrency": [\w"]+,\n/u, '{\n');
  return createHash('sha256').update(compared).digest('hex').slice(0, 12);
}

export const taskSubject = (name: string): string => `the task ${name}`;

/** Returns the hashes of the app's parts, by the subject under which `--check` reports a change. */
export function appFingerprints(adoption: Adoption): Fingerprints {
  const stable = inStableOrder(adoption);
  const { celeriac_python_beat_schedule: schedule = {}, ...settings } = stable.settings;
  // An entry's time is left out. Apps compute it from a hash or by chance to spread load, and only the console shows it.
  const entries = Object.entries(schedule as Record<string, { readonly task: string }>).map(
    ([name, { task }]) => [`the beat entry ${name}`, fingerprint(task)] as const,
  );
  // A default can be computed, for example from a path. Its value matters only to a moved task, whose outline has it.
  const tasks = stable.tasks.map((task) => ({
    ...task,
    parameters: task.parameters.map((each) => ('default' in each ? { ...each, default: null } : each)),
  }));
  return { ...hashParts({ ...stable, settings, tasks }), ...Object.fromEntries(entries) };
}

/** Returns the subjects that differ from the recorded ones, each with the words for its change. */
export function changedSubjects(before: Fingerprints, adoption: Adoption): Map<string, string> {
  const now = appFingerprints(adoption);
  const changed = Object.keys({ ...before, ...now }).filter((subject) => before[subject] !== now[subject]);
  return new Map(
    changed.map((subject) => [subject, subject in before ? (subject in now ? 'has changed' : 'is gone') : 'is new']),
  );
}

/**
 * Returns hashes of the Python app's settings, its tasks, and its findings (features that cannot be migrated). URLs and
 * passwords are excluded, because they differ between development, CI and production. Of the result backend's URL, only
 * the scheme is included.
 */
function hashParts({ settings, variables, tasks, findings }: Adoption): Fingerprints {
  const given = Object.entries(settings).filter(
    ([name]) => !/^celeriac_(?:python_tasks|required_variables)$/u.test(name),
  );
  const byVariable = given.map(([name, value]) => [environmentVariable(name as SettingName), value] as const);
  const entries: (readonly [string, unknown])[] = [...byVariable, ...Object.entries(variables)]
    .filter(([variable]) => !/_(?:URL|PASSWORD)$/u.test(variable))
    .map(([variable, value]) => [
      `the setting ${variable.toLowerCase().replace(/^celery_/u, '')}`,
      variable === 'CELERY_RESULT_BACKEND' ? /^(?:redis|[^:]*)/u.exec(String(value))?.[0] : value,
    ]);
  for (const { doc: _, ...task } of tasks) entries.push([taskSubject(task.name), task]);
  const listed = (kinds: RegExp): object[] =>
    findings.flatMap(({ kind, subject, details }) => (kinds.test(kind) ? [{ kind, subject, details }] : []));
  entries.push(['what cannot be carried over', listed(NOT_CARRIED_OVER)], ['the list of blockers', listed(BLOCKERS)]);
  return Object.fromEntries(entries.map(([subject, value]) => [subject, fingerprint(exactJson(value))]));
}
