/**
 * Builds the report of `celeriac adopt`. It lists the environment variables to set and the features that cannot be
 * migrated, with advice for each.
 */

import type { Finding } from './python-app.ts';
import type { Adoption } from './settings.ts';

const ADVICE: Readonly<Record<Finding['kind'], readonly [title: string, advice: string]>> = {
  router: [
    'Routers',
    'Tasks that a celeriac worker sends, such as the next task of a chain, do not use these routers. Rewrite them as functions or regular expressions in `taskRoutes` in tasks.ts, which replaces the routes of settings.json.',
  ],
  base: [
    'Methods of task classes',
    "These methods do not run for a moved task. Add the hooks of the same names to it, such as `onFailure`. Python's `apply_async` still runs in Python callers, but not when a celeriac worker sends the task.",
  ],
  signal: [
    'Signal handlers',
    'They do not run in a celeriac worker. If moved tasks need one, connect it again: `signals.taskFailure.connect(...)`.',
  ],
  errback: [
    'Errbacks that take `request, exc, traceback`',
    'A celeriac worker sends an errback only the id of the failed task. Change these errbacks to accept that id and read `AsyncResult(id)`.',
  ],
  lock: [
    'Locks with a backend or key of your own',
    "A celeriac worker deletes the library's usual key, in the Redis of `celeriac_once_url` or `celeriac_singleton_url`. Check that yours is the same, or delete it in `afterReturn`.",
  ],
  serializer: ['Serializers', 'If messages or results use one, register it in tasks.ts with `registerSerializer()`.'],
  backend: [
    'A result backend of your own',
    'celeriac stores results like the base class of your backend. It does not write the data that your subclass or custom model adds.',
  ],
  bootstep: ['Bootsteps', 'Do their work in handlers of the signals `workerReady` and `workerShutdown`.'],
  option: [
    'Task options',
    'celeriac does not accept these values. Set the option of that name, or a hook, when you move the task.',
  ],
  setting: ['Settings', 'They are left out. If moved tasks need one, give it to `new Celeriac()` in tasks.ts.'],
  eager: [
    'Eager mode',
    'With these settings Python runs tasks itself and sends none, so a moved task gets no calls. Adopt the settings of production.',
  ],
  workers: [
    "Settings of Python's workers",
    'They are left out, because a celeriac worker needs different values. Start with its defaults.',
  ],
  beat: ['Beat', "Keep Python's beat running. It sends moved tasks like any others."],
};

const DRIVERS: readonly (readonly [RegExp, string])[] = [
  [/^(?:db\+)?postgres/u, 'pg'],
  [/^(?:db\+)?(?:mysql|mariadb)/u, 'mysql2'],
  [/^(?:db\+)?sqlite/u, 'libsql'],
];

/** Maximum number of tasks or handlers named on one line of the report. The rest is summarized as "and N more". */
const MAX_DETAILS = 5;

export function report(adoption: Adoption): string {
  const { name, celery, tasks, findings } = adoption;
  const sections = Object.entries(ADVICE).flatMap(([kind, [title, advice]]) => {
    const lines = formatFindings(findings.filter((finding) => finding.kind === kind));
    return lines.length === 0 ? [] : [`### ${title}\n\n${lines.join('\n')}\n\n${advice}`];
  });
  const steps = setupSteps(adoption);
  return `${[
    `# ${name}: ${tasks.length} ${tasks.length === 1 ? 'task' : 'tasks'}, Celery ${celery}`,
    ...(steps.length === 0 ? [] : ['## Before you start a worker', steps.join('\n')]),
    ...(sections.length === 0 ? ['Everything was carried over.'] : ['## Not carried over', ...sections]),
  ].join('\n\n')}\n`;
}

function setupSteps({ settings, variables }: Adoption): string[] {
  const steps = Object.entries(variables).map(([variable, masked]) => {
    const shown = typeof masked === 'string' ? masked : JSON.stringify(masked);
    return `- Set \`${variable}\`. It has a password, so it is not in settings.json: \`${shown}\``;
  });
  const valueOf = (name: string, variable: string): string => {
    const [first] = [settings[name] ?? variables[variable]].flat();
    return typeof first === 'string' ? first : '';
  };
  const backend = valueOf('result_backend', 'CELERY_RESULT_BACKEND');
  const database =
    backend === 'django-db' ? valueOf('celeriac_django_database_url', 'CELERIAC_DJANGO_DATABASE_URL') : backend;
  const [, driver] = DRIVERS.find(([scheme]) => scheme.test(database)) ?? [];
  if (driver !== undefined) steps.push(`- Install the driver for the result database: \`npm install ${driver}\``);
  if (!/^(?:$|redis|sentinel|unix|socket|disabled|django-(?:db|cache)$)/u.test(backend) && driver === undefined) {
    steps.push(`- Keep results in Redis or a database. celeriac cannot use the result backend \`${backend}\`.`);
  }
  const broker = valueOf('broker_url', 'CELERY_BROKER_URL');
  if (!/^(?:redis|sentinel|unix|socket)/u.test(broker)) {
    const now = broker === '' ? "has no `broker_url`, so Celery's default is RabbitMQ" : `uses \`${broker}\``;
    steps.push(`- Make Redis the broker. celeriac supports no other broker, and the app ${now}.`);
  }
  return steps;
}

/** Formats findings as a Markdown list. Findings with the same subject are merged into one line. */
function formatFindings(findings: readonly Finding[]): string[] {
  const subjects = new Map<string, Set<string>>();
  for (const { subject, details } of findings) {
    subjects.set(subject, new Set([...(subjects.get(subject) ?? []), ...details]));
  }
  return [...subjects].map(([subject, details]) => {
    const more = details.size > MAX_DETAILS ? ` and ${details.size - MAX_DETAILS} more` : '';
    return `- \`${subject}\`${details.size === 0 ? '' : `: ${[...details].slice(0, MAX_DETAILS).join(', ')}${more}`}`;
  });
}
