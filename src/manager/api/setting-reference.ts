/**
 * Describes each setting for the console, with lines to paste. The console's advice links to these descriptions, so
 * that it needs no access to the manual. They never contain a value that is in use.
 */
import type { z } from 'zod';
import {
  camelCase,
  environmentVariable,
  SETTING_NAMES,
  SETTINGS,
  type Row,
  type SettingName,
} from '../../config/table.ts';
import type { SettingReference } from './documents.ts';

type Entry = z.output<typeof SettingReference>['settings'][number];

const WORKERS = 'Set it in the workers, and restart them.';
const MANAGER = 'Set it in the manager, and restart it.';
const EVERYWHERE = 'Set it in all workers and clients and in the manager, and restart them.';

const doubled = (name: SettingName, where: string) => ({ value: 2 * Number(SETTINGS[name].default), where });

/** For the settings that advice names: a value that follows the advice, and the processes that need it. */
const ADVISED: Partial<Record<SettingName, { readonly value: unknown; readonly where: string }>> = {
  task_send_sent_event: { value: true, where: 'Set it in each program that sends tasks, and restart it.' },
  worker_send_task_events: { value: true, where: WORKERS },
  task_track_started: { value: true, where: WORKERS },
  result_extended: { value: true, where: WORKERS },
  task_acks_late: { value: true, where: `${WORKERS} A task may then run twice, so it must be safe to repeat.` },
  worker_prefetch_multiplier: { value: 1, where: WORKERS },
  worker_concurrency: { value: 4, where: WORKERS },
  task_time_limit: { value: 1800, where: WORKERS },
  broker_transport_options: { value: { visibility_timeout: 7200 }, where: EVERYWHERE },
  result_backend: { value: 'redis://localhost:6379/1', where: EVERYWHERE },
  beat_schedule: {
    value: { clean: { task: 'tasks.clean', schedule: 3600 } },
    where: 'Set it in beat and in the manager, and restart them.',
  },
  celeriac_python_beat_schedule: { value: { clean: { task: 'tasks.clean', schedule: 3600 } }, where: MANAGER },
  celeriac_manager_api_keys: {
    value: { ann: { key: 'REPLACE ME', role: 'admin' } },
    where: `${MANAGER} Choose a random key of 16 characters or more.`,
  },
  celeriac_keep_failed: { value: true, where: WORKERS },
  celeriac_failed_max_age: doubled('celeriac_failed_max_age', EVERYWHERE),
  celeriac_failed_max_tasks: doubled('celeriac_failed_max_tasks', EVERYWHERE),
  celeriac_failed_max_bytes: doubled('celeriac_failed_max_bytes', EVERYWHERE),
  celeriac_history_max_age: doubled('celeriac_history_max_age', MANAGER),
  celeriac_history_max_tasks: doubled('celeriac_history_max_tasks', MANAGER),
  celeriac_history_max_bytes: doubled('celeriac_history_max_bytes', MANAGER),
};

/** Other names under which advice mentions a setting. */
const ALIASES: Partial<Record<SettingName, readonly string[]>> = { broker_transport_options: ['visibility_timeout'] };

const TASK_OPTIONS = [
  taskOption('job', [], 'Makes each call a job, which has progress and a log, and can be paused and resumed.', 'true'),
  taskOption(
    'limits',
    [],
    'Limits how many calls run at once or in a period, across all celeriac workers. The console can change it.',
    "{ concurrency: 5, rate: '100/m' }",
  ),
  taskOption(
    'rateLimit',
    ['rateLimit', 'rate_limit'],
    'Limits how many calls each worker starts in a period. The workers do not share this limit.',
    "'100/m'",
    "rate_limit='100/m'",
  ),
  taskOption(
    'acksLate',
    ['acksLate', 'acks_late'],
    'Acknowledges the message after the task has run, so that it survives the death of its worker. The task may then run twice.',
    'true',
    'acks_late=True',
  ),
];

const REDIS_SETTINGS = [
  redisSetting('appendonly', 'yes', 'Writes each change to a log on disk, so that a restart keeps the data.'),
  redisSetting('maxmemory', '2gb', 'The memory that Redis may use for data.'),
  redisSetting(
    'maxmemory-policy',
    'noeviction',
    'What Redis does when it is full. With noeviction, it deletes nothing.',
  ),
  redisSetting('min-replicas-to-write', '1', 'Redis refuses writes while fewer replicas are connected.'),
  redisSetting('cluster-require-full-coverage', 'no', 'Whether all shards stop serving while one of them is down.'),
];

export const settingReference = (): z.output<typeof SettingReference> => ({
  settings: [...SETTING_NAMES.map(setting), ...TASK_OPTIONS, ...REDIS_SETTINGS],
});

function setting(name: SettingName): Entry {
  const { doc, unit, kind, isInert, default: byDefault }: Row<unknown> = SETTINGS[name];
  const { value = byDefault, where = 'These lines have the default. Replace it with your value.' } =
    ADVISED[name] ?? {};
  const meaning = isInert ? 'No effect in celeriac.' : doc.replaceAll(/ \(\w+\/[\w-]+\.md\)|`/gu, '');
  const text = typeof value === 'string' ? value : literal(value, 'json');
  return {
    name,
    // A name that is an ordinary word, such as `include`, is not recognized in a sentence.
    spellings: name.includes('_') ? [name, camelCase(name), ...(ALIASES[name] ?? [])] : [],
    meaning: `${meaning}${unit === undefined ? '' : ` In ${unit}.`} Must be ${kind.expected}.`,
    default: literal(byDefault, 'json'),
    where,
    examples: [
      ...(name.startsWith('celeriac_')
        ? []
        : [{ label: 'Python', code: `app.conf.${name} = ${literal(value, 'python')}` }]),
      {
        label: 'TypeScript, in new Celeriac()',
        code: `${camelCase(name)}: ${literal(value, 'json')},`,
      },
      {
        label: 'Environment of celeriac',
        code: `${environmentVariable(name)}=${/^[\w.:/-]*$/u.test(text) ? text : `'${text}'`}`,
      },
    ],
  };
}

function taskOption(name: string, spellings: string[], meaning: string, value: string, python?: string): Entry {
  const examples = [
    ...(python === undefined ? [] : [{ label: 'Python', code: `@app.task(${python})` }]),
    { label: 'TypeScript', code: `app.task('reports.build', { ${name}: ${value} }, buildReport);` },
  ];
  const where = 'This is an option of a task. Add it where the task is defined, and restart the workers.';
  return { name, spellings, meaning, default: null, where, examples };
}

function redisSetting(name: string, value: string, meaning: string): Entry {
  const where = "This is a setting of Redis. Add it to redis.conf and restart Redis, or use your provider's settings.";
  const examples = [{ label: 'redis.conf', code: `${name} ${value}` }];
  return { name, spellings: [name], meaning, default: null, where, examples };
}

/** Writes a value on one line. JSON is also valid TypeScript. */
function literal(value: unknown, language: 'json' | 'python'): string {
  if (Array.isArray(value)) return `[${value.map((item) => literal(item, language)).join(', ')}]`;
  if (typeof value === 'object' && value !== null) {
    const members = Object.entries(value).map(([key, item]) => `${JSON.stringify(key)}: ${literal(item, language)}`);
    return `{${members.join(', ')}}`;
  }
  if (typeof value === 'string') return JSON.stringify(value);
  const text = String(value);
  return language === 'python' ? (PYTHON_WORDS[text] ?? text) : text;
}

const PYTHON_WORDS: Readonly<Record<string, string>> = {
  true: 'True',
  false: 'False',
  null: 'None',
  Infinity: "float('inf')",
};
