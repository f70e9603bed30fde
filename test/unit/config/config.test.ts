import { describe, expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import {
  censor,
  isGiven,
  resolveConfig,
  settingWithOrigin,
  type Config,
  type Settings,
} from '../../../src/config/config.ts';
import { Signature } from '../../../src/canvas/signature.ts';
import { settingsDocument } from '../../../scripts/docs/settings-document.ts';
import {
  camelCase,
  environmentVariable,
  SECTIONS,
  SETTING_NAMES,
  SETTINGS,
  type Row,
} from '../../../src/config/table.ts';
import { ConfigError } from '../../../src/errors.ts';
import { usableCpus } from '../../../src/util/system/cpus.ts';

const refusal = (sources: Parameters<typeof resolveConfig>[0]): string => {
  try {
    resolveConfig(sources);
  } catch (error) {
    if (error instanceof ConfigError) return error.message;
    throw error;
  }
  throw new Error('was accepted');
};
const settings = (value: Record<string, unknown>): Settings => value;

describe('setting names', () => {
  test('snake_case and camelCase names are equivalent', () => {
    const config: Config = resolveConfig({ explicit: { task_acks_late: true, workerPrefetchMultiplier: 1 } });
    expect([config.taskAcksLate, config.workerPrefetchMultiplier]).toEqual([true, 1]);
  });

  test("each setting's TypeScript type is derived from the settings table", () => {
    const config = resolveConfig();
    const typed: [
      boolean,
      number | null,
      readonly string[],
      string | readonly string[],
      'round-robin' | 'shuffle' | null,
    ] = [
      config.taskAcksLate,
      config.resultExpires,
      config.acceptContent,
      config.brokerUrl,
      config.brokerFailoverStrategy,
    ];
    // @ts-expect-error -- no such setting
    expect(config.taskAckLate).toBeUndefined();
    expect(typed).toHaveLength(5);
  });

  test.each([
    ['task_ack_late', 'did you mean "task_acks_late"?'],
    ['taskAckLate', 'did you mean "taskAcksLate"?'],
    ['brokerURL', 'did you mean "brokerUrl"?'],
    ['timezne', 'did you mean "timezone"?'],
    ['entirely_else', 'docs/settings.md lists them'],
    ['constructor', 'docs/settings.md lists them'],
  ])('the unknown setting %s is reported with the message: %s', (key, hint) => {
    expect(refusal({ explicit: settings({ [key]: 1 }) })).toBe(`the app: unknown setting "${key}", ${hint}`);
  });

  test('names from before Celery 4 are accepted with a warning', () => {
    const module = { CELERYD_CONCURRENCY: 3, BROKER_URL: 'redis://old', CELERY_RESULT_DBURI: 'sqlite://' };
    const config = resolveConfig({ module });
    expect([config.workerConcurrency, config.brokerUrl]).toEqual([3, 'redis://old']);
    expect(config.warnings).toEqual([
      'the settings module: old names of settings: "CELERYD_CONCURRENCY" (now "worker_concurrency"), "BROKER_URL" (now "broker_url")',
      expect.stringContaining('"CELERY_RESULT_DBURI" has no effect'),
    ]);
  });

  test('an old name applies only if the new name is absent', () => {
    const module = { CELERY_DEFAULT_QUEUE: 'old', CELERY_TASK_DEFAULT_QUEUE: 'new', CELERY_ACKS_LATE: true };
    expect(resolveConfig({ module })).toMatchObject({ taskDefaultQueue: 'new', taskAcksLate: true });
  });

  test('Django-style names are accepted, and TIME_ZONE is the fallback time zone', () => {
    const module = { CELERY_TASK_TIME_LIMIT: 60, REDBEAT_LOCK_TIMEOUT: 45, TIME_ZONE: 'Europe/Rome' };
    const config = resolveConfig({ module });
    expect(config).toMatchObject({ taskTimeLimit: 60, redbeatLockTimeout: 45, timezone: 'Europe/Rome', warnings: [] });
    expect(resolveConfig({ module: { ...module, CELERY_TIMEZONE: 'UTC' } }).timezone).toBe('UTC');
  });

  test('unknown upper-case names are ignored with a single warning', () => {
    const others = { CELERY_EMAIL_BACKEND: 'x', CELERY_SOFT_TIME_LIMIT: 5, DEBUG: true };
    expect(resolveConfig({ module: others }).warnings).toEqual([
      'the settings module: ignoring names that are not Celery settings: "CELERY_EMAIL_BACKEND", ' +
        '"CELERY_SOFT_TIME_LIMIT" (did you mean "CELERY_TASK_SOFT_TIME_LIMIT"?), "DEBUG"',
    ]);
    const many = Object.fromEntries(Array.from({ length: 15 }, (_, n) => [`OF_DJANGO_${n}`, n]));
    expect(resolveConfig({ module: many }).warnings).toEqual([expect.stringMatching(/"OF_DJANGO_9" and 5 more$/u)]);
  });

  test("an application's own names in a shared settings file cause a single warning", () => {
    const module = { upload_folder: 'all', acks_late: true, site: { timezone: 'UTC', name: 'shop', port: 1 } };
    expect(resolveConfig({ module }).warnings).toEqual([
      'the settings module: ignoring names that are not Celery settings: "upload_folder", "acks_late" (did you mean "task_acks_late"?), "site"',
    ]);
    expect(refusal({ module: { ...module, brokerURL: 'redis://h' } })).toContain('did you mean "brokerUrl"?');
  });

  test("CELERY_BEAT_SCHEDULE in a file is the schedule, as in Django's settings", () => {
    const schedule = { clean: { task: 'tasks.clean', schedule: 60 } };
    expect(resolveConfig({ module: { CELERY_BEAT_SCHEDULE: schedule } })).toMatchObject({
      beatSchedule: schedule,
      warnings: [],
    });
  });

  test('an old name that Celery 5.6 and 5.7 read differently gets a warning with both readings', () => {
    const old = { CELERY_DEFAULT_QUEUE: 'low', CELERY_ACKS_LATE: false };
    expect(resolveConfig({ module: old }).warnings).toHaveLength(1);
    const [, readings] = resolveConfig({ module: { ...old, CELERY_BROKER_URL: 'redis://h' } }).warnings;
    expect(readings).toContain(
      "CELERY_DEFAULT_QUEUE is 'low' here and in Celery 5.7, but Celery 5.6 and older use the default 'celery'.",
    );
    expect(readings).not.toContain('ACKS_LATE');
  });

  test('all unknown settings are reported in one error', () => {
    expect(refusal({ module: { task_ack_late: 1, timezne: 'UTC' } })).toBe(
      'the settings module: unknown setting "task_ack_late", did you mean "task_acks_late"?; ' +
        'unknown setting "timezne", did you mean "timezone"?',
    );
  });

  test('__proto__ in a settings file is an unknown setting, not a prototype', () => {
    expect(refusal({ module: JSON.parse('{"__proto__": {"task_acks_late": true}}') })).toContain(
      'unknown setting "__proto__"',
    );
  });

  test('a setting that is given in both snake_case and camelCase with different values is rejected', () => {
    expect(refusal({ explicit: { timezone: 'UTC', task_serializer: 'json', taskSerializer: 'yaml' } })).toContain(
      'given twice',
    );
    expect(resolveConfig({ explicit: { task_serializer: 'yaml', taskSerializer: 'yaml' } }).taskSerializer).toBe(
      'yaml',
    );
  });

  test('settings for unsupported brokers and backends cause only warnings', () => {
    const { warnings } = resolveConfig({
      module: { mongodb_backend_settings: {}, cassandraServers: [], broker_transport: 'amqp' },
    });
    expect(warnings).toHaveLength(3);
    expect(warnings[0]).toContain('"mongodb_backend_settings" has no effect');
  });

  test('settings that are not an object are rejected', () => {
    for (const module of [[], 'x', 7])
      expect(refusal({ module })).toBe('the settings module: settings must be an object');
  });
});

describe('setting values', () => {
  test.each<[string, unknown, string]>([
    ['task_acks_late', 'perhaps', 'the app: task_acks_late must be true or false, not "perhaps"'],
    ['taskAcksLate', 2, 'the app: taskAcksLate must be true or false, not 2'],
    ['worker_concurrency', -1, 'must be a whole number from 1, or null, "auto" or "cores", not -1'],
    ['worker_concurrency', 'eight', 'must be a whole number from 1, or null, "auto" or "cores", not "eight"'],
    ['worker_prefetch_multiplier', 1.5, 'must be a whole number from 0, not 1.5'],
    ['task_time_limit', -1, 'must be a number from 0, or null, not -1'],
    ['task_time_limit', NaN, 'not NaN'],
    ['task_time_limit', 10n, 'not 10n'],
    ['broker_failover_strategy', 'random', 'must be one of "round-robin", "shuffle"'],
    ['timezone', 'Mars/Olympus', 'must be an IANA time zone'],
    ['task_serializer', 5, 'must be a serializer'],
    ['broker_transport_options', [], 'must be a dict'],
    ['broker_transport_options', new Map(), 'must be a dict'],
    ['accept_content', [1], 'must be a list of strings'],
    ['broker_url', [], 'must be a URL or a list of URLs'],
    ['broker_url', { toString: 1 }, 'must be a URL or a list of URLs'],
    ['task_default_queue', null, 'must be a string, not null; leave it out for the default'],
    ['timezone', 'Europe/Roma', 'not "Europe/Roma"; did you mean "Europe/Rome"?'],
    ['broker_failover_strategy', 'roundrobin', 'did you mean "round-robin"?'],
    ['celeriac_health_port', 99_999, 'must be a whole number from 0 to 65535, or null, not 99999'],
    ['task_time_limit', '1,5', '; write a point before fractions, and nothing between thousands'],
    [
      'accept_content',
      "('json', yaml)",
      'must be a list of strings, not "(\'json\', yaml)"; line 1, column 10: expected a value',
    ],
    ['celery', { task_acks_late: true }, 'unknown setting "celery"; put the settings in it at the top level'],
    ['CELERY', { broker_url: 'redis://h' }, 'unknown setting "CELERY"; put the settings in it at the top level'],
    ['task_default_queue', () => 'x', 'not a function'],
  ])('%s = %p is refused', (key, value, message) => {
    expect(refusal({ explicit: settings({ [key]: value }) })).toContain(message);
  });

  test.each<[string, unknown, unknown]>([
    ['taskAcksLate', 'false', false],
    ['taskAcksLate', 1, true],
    ['workerConcurrency', '8', 8],
    ['resultExpires', '86400', 86_400],
    ['taskTimeLimit', '1_000', 1000],
    ['resultExpires', '1:30:00', 5400],
    ['resultExpires', '4 days, 0:00:00', 345_600],
    ['brokerUseSsl', null, false],
    ['taskAcksLate', 'None', false],
    ['celeriacMaxMessageBytes', '1 MiB', 1_048_576],
    ['workerLogfile', 'None', null],
    ['acceptContent', 'json, yaml', ['json', 'yaml']],
    ['imports', '["a", "b"]', ['a', 'b']],
    ['taskQueues', 'mails, reports', ['mails', 'reports']],
    ['taskRoutes', '{"mail.*": "mails"}', { 'mail.*': 'mails' }],
    ['beatSchedule', null, {}],
    ['brokerTransportOptions', { visibility_timeout: '3600' }, { visibility_timeout: 3600 }],
    ['brokerTransportOptions', { priority_steps: ['0', 5] }, { priority_steps: [0, 5] }],
    ['taskPublishRetryPolicy', { max_retries: '3', interval_max: null }, { max_retries: 3, interval_max: null }],
  ])('%s = %j is read as %j', (key, value, expected) => {
    const config = resolveConfig({ explicit: settings({ [key]: value }) });
    expect(config[key as keyof Config]).toEqual(expected);
  });

  test.each<[string, unknown, unknown]>([
    ['taskDefaultQueue', ' mails ', 'mails'],
    ['taskSerializer', 'json ', 'json'],
    ['acceptContent', ['json ', ' yaml'], ['json', 'yaml']],
    ['taskQueues', [' mails', { name: 'reports ' }], ['mails', { name: 'reports' }]],
    ['taskQueues', { 'mails ': { routing_key: ' m' } }, { mails: { routing_key: 'm' } }],
    [
      'taskRoutes',
      { ' tasks.send': ' mails', 'a.*': { queue: 'a ' } },
      { 'tasks.send': 'mails', 'a.*': { queue: 'a' } },
    ],
  ])('whitespace around names is trimmed: %s = %j', (key, value, expected) => {
    const config = resolveConfig({ explicit: settings({ [key]: value }) });
    expect(config[key as keyof Config]).toEqual(expected);
  });

  test('a task_serializer that only Python supports is accepted', () => {
    expect(resolveConfig({ explicit: { task_serializer: 'auth' } }).taskSerializer).toBe('auth');
  });

  test('the error for an invalid value hides its password', () => {
    expect(refusal({ explicit: settings({ redis_password: 77_777 }) })).not.toContain('77');
    expect(refusal({ explicit: settings({ broker_url: ['redis://:hunter2@h', 7] }) })).not.toContain('hunter2');
    expect(refusal({ explicit: settings({ broker_transport_options: [{ password: 'hunter2' }] }) })).not.toContain(
      'hunter2',
    );
  });

  test('a concurrency of "cores" is the number of usable CPUs', () => {
    for (const sources of [
      { module: { worker_concurrency: 'cores' } },
      { env: { CELERY_WORKER_CONCURRENCY: 'Cores' } },
    ])
      expect(resolveConfig(sources).workerConcurrency).toBe(usableCpus());
  });

  test('a concurrency of "auto", or 0 as in Celery, selects the pool\'s default', () => {
    for (const value of ['auto', ' AUTO ', 0, null]) {
      expect(resolveConfig({ explicit: settings({ worker_concurrency: value }) }).workerConcurrency).toBeNull();
    }
    const cli = settings({ worker_concurrency: 'auto' });
    expect(resolveConfig({ explicit: { workerConcurrency: 4 }, cli }).workerConcurrency).toBeNull();
  });

  test("a broker_url of null, Celery's default, counts as unset", () => {
    expect(resolveConfig({ module: { broker_url: null }, env: { REDIS_URL: 'redis://h' } }).brokerUrl).toBe(
      'redis://h',
    );
  });

  test('a single content type is converted to a list', () => {
    expect(resolveConfig({ module: { accept_content: 'json' } }).acceptContent).toEqual(['json']);
  });

  test('functions and class instances in free-form settings are not copied', () => {
    const route = (): string => 'x';
    const when = new Date();
    const config = resolveConfig({ explicit: { task_routes: route, beatSchedule: { entry: when } } });
    expect(config.taskRoutes).toBe(route);
    expect(config.beatSchedule.entry).toBe(when);
  });

  test('the resolved config is deeply frozen, but the input objects are not', () => {
    const options = { visibility_timeout: 10 };
    const config = resolveConfig({ explicit: { brokerTransportOptions: options } });
    expect(() => ((config as { taskAcksLate: boolean }).taskAcksLate = true)).toThrow(TypeError);
    expect(() => ((config.brokerTransportOptions as { visibility_timeout: number }).visibility_timeout = 1)).toThrow(
      TypeError,
    );
    expect(() => (config.acceptContent as string[]).push('yaml')).toThrow(TypeError);
    options.visibility_timeout = 20;
    expect(config.brokerTransportOptions).toEqual({ visibility_timeout: 10 });
  });
});

describe('precedence', () => {
  test('a setting is taken from the command line first, then the environment, the app, the settings module and the default', () => {
    const module = { task_default_queue: 'module', worker_concurrency: 1, task_time_limit: 1, result_expires: 1 };
    const explicit = { taskDefaultQueue: 'app', workerConcurrency: 2, task_time_limit: 2 };
    const env = { CELERY_TASK_DEFAULT_QUEUE: 'env', CELERY_WORKER_CONCURRENCY: '3' };
    const config = resolveConfig({ module, explicit, env, cli: { worker_concurrency: 4 } });
    expect([
      config.workerConcurrency,
      config.taskDefaultQueue,
      config.taskTimeLimit,
      config.resultExpires,
      config.taskTrackStarted,
    ]).toEqual([4, 'env', 2, 1, false]);
  });

  test.each<[string, Record<string, string>, string]>([
    ['CELERY_BROKER_URL', { CELERY_BROKER_URL: 'redis://env', REDIS_URL: 'redis://no' }, 'redis://env'],
    ['REDIS_URL', { REDIS_URL: 'redis://url', REDIS_HOST: 'no' }, 'redis://url'],
    ['an empty variable', { CELERY_BROKER_URL: '', REDIS_URL: 'redis://url' }, 'redis://url'],
    ['REDIS_HOST', { REDIS_HOST: 'h', REDIS_PORT: '1', REDIS_DB: '2', REDIS_PASSWORD: 'p/w' }, 'redis://:p%2Fw@h:1/2'],
    ['REDIS_HOST alone', { REDIS_HOST: 'h' }, 'redis://h:6379/0'],
    [
      'REDIS_HOST with a user',
      { REDIS_HOST: '::1', REDIS_USERNAME: 'u', REDIS_PASSWORD: 'p' },
      'redis://u:p@[::1]:6379/0',
    ],
    ['REDIS_DB on localhost', { REDIS_DB: '4', REDIS_PASSWORD: 'p' }, 'redis://:p@localhost:6379/4'],
    ['nothing', {}, 'redis://localhost:6379/0'],
  ])('the broker URL is resolved from %s', (_name, env, expected) =>
    expect(resolveConfig({ env }).brokerUrl).toBe(expected),
  );

  test("the app's broker wins over REDIS_URL, and CELERY_BROKER_URL and -b over the app's", () => {
    const explicit = { brokerUrl: 'redis://app', broker_read_url: 'redis://app-read' };
    expect(resolveConfig({ explicit, env: { REDIS_URL: 'redis://no' } }).brokerUrl).toBe('redis://app');
    expect(resolveConfig({ explicit, env: { CELERY_BROKER_URL: 'redis://env' } })).toMatchObject({
      brokerUrl: 'redis://env',
      brokerReadUrl: 'redis://app-read',
    });
    expect(
      resolveConfig({ explicit, cli: { broker_url: 'redis://cli' }, env: { CELERY_BROKER_URL: 'redis://env' } }),
    ).toMatchObject({
      brokerUrl: 'redis://cli',
      brokerReadUrl: null,
    });
  });

  test.each<[string, Parameters<typeof resolveConfig>[0], string | null]>([
    [
      'its variable',
      { env: { CELERY_RESULT_BACKEND: 'redis://env' }, explicit: { result_backend: 'redis://app' } },
      'redis://env',
    ],
    [
      'the app',
      { explicit: { resultBackend: 'redis://app' }, env: { REDIS_BACKEND_URL: 'redis://no' } },
      'redis://app',
    ],
    [
      'an explicit null in the app',
      { explicit: { resultBackend: null }, env: { REDIS_BACKEND_URL: 'redis://no' } },
      null,
    ],
    [
      'REDIS_BACKEND_URL',
      { explicit: { brokerUrl: 'redis://app' }, env: { REDIS_BACKEND_URL: 'redis://url' } },
      'redis://url',
    ],
    [
      'no source, if only the broker is set',
      { explicit: { brokerUrl: 'redis://app' }, env: { REDIS_URL: 'redis://no' } },
      null,
    ],
    ['REDIS_URL', { env: { REDIS_URL: 'redis://url' } }, 'redis://url'],
    ['REDIS_HOST', { env: { REDIS_HOST: 'h' } }, 'redis://h:6379/0'],
    [
      'REDIS_HOST, even if the app sets the broker',
      { explicit: { brokerUrl: 'redis://app' }, env: { REDIS_HOST: 'h', REDIS_DB: '1' } },
      'redis://h:6379/1',
    ],
    ['the localhost default', {}, 'redis://localhost:6379/0'],
  ])('the result backend is resolved from %s', (_name, sources, expected) =>
    expect(resolveConfig(sources).resultBackend).toBe(expected),
  );
});

describe('environment variables', () => {
  test.each<[string, string, keyof Config, unknown]>([
    ['CELERY_TASK_ACKS_LATE', 'true', 'taskAcksLate', true],
    ['CELERY_TASK_ACKS_LATE', '1', 'taskAcksLate', true],
    ['CELERY_TASK_ACKS_LATE', 'off', 'taskAcksLate', false],
    ['CELERY_WORKER_CONCURRENCY', '8', 'workerConcurrency', 8],
    ['CELERY_WORKER_CONCURRENCY', '8 \r', 'workerConcurrency', 8],
    ['CELERY_BROKER_URL', 'redis://h/1\r\n', 'brokerUrl', 'redis://h/1'],
    ['CELERY_TASK_DEFAULT_QUEUE', 'mails\r', 'taskDefaultQueue', 'mails'],
    ['CELERY_TASK_ACKS_LATE', 'yes ', 'taskAcksLate', true],
    ['CELERY_WORKER_CONCURRENCY', 'Auto', 'workerConcurrency', null],
    ['CELERY_TASK_TIME_LIMIT', '2.5', 'taskTimeLimit', 2.5],
    ['CELERY_TASK_SOFT_TIME_LIMIT', 'None', 'taskSoftTimeLimit', null],
    ['CELERY_ACCEPT_CONTENT', 'json, yaml', 'acceptContent', ['json', 'yaml']],
    ['CELERY_ACCEPT_CONTENT', ' ["json", "yaml"]', 'acceptContent', ['json', 'yaml']],
    [
      'CELERY_BROKER_TRANSPORT_OPTIONS',
      '{"visibility_timeout": 5}',
      'brokerTransportOptions',
      { visibility_timeout: 5 },
    ],
    ['CELERY_RESULT_BACKEND_MAX_RETRIES', 'inf', 'resultBackendMaxRetries', Infinity],
    ['CELERY_BROKER_USE_SSL', '{"ssl_cert_reqs": "none"}', 'brokerUseSsl', { ssl_cert_reqs: 'none' }],
    ['CELERY_BROKER_USE_SSL', 'yes', 'brokerUseSsl', true],
    ['CELERY_TASK_ACKS_LATE', '"true"', 'taskAcksLate', true],
    ['CELERY_WORKER_CONCURRENCY', "'8'", 'workerConcurrency', 8],
    ['CELERY_TASK_DEFAULT_QUEUE', ' "mails" ', 'taskDefaultQueue', 'mails'],
    ['CELERY_BROKER_URL', '["redis://a", "redis://b"]', 'brokerUrl', ['redis://a', 'redis://b']],
    ['CELERY_TASK_QUEUES', 'a,b', 'taskQueues', ['a', 'b']],
    ['CELERY_TASK_ACKS_LATE', '""', 'taskAcksLate', false],
    ['CELERY_WORKER_REVOKES_MAX', '5', 'workerRevokesMax', 5],
    ['CELERIAC_LEASE_SECONDS', '3', 'celeriacLeaseSeconds', 3],
    ['CELERIAC_LOOP_BLOCK_LIMIT', '90', 'celeriacLoopBlockLimit', 90],
    // With their units.
    ['CELERY_TASK_TIME_LIMIT', '10m', 'taskTimeLimit', 600],
    ['CELERY_RESULT_EXPIRES', '1h30', 'resultExpires', 5400],
    ['CELERY_RESULT_EXPIRES', '24 * 3600', 'resultExpires', 86_400],
    ['CELERY_RESULT_EXPIRES', 'timedelta(days=1, hours=2)', 'resultExpires', 93_600],
    ['CELERY_BROKER_CONNECTION_TIMEOUT', '500ms', 'brokerConnectionTimeout', 0.5],
    ['CELERY_WORKER_MAX_MEMORY_PER_CHILD', '200Mi', 'workerMaxMemoryPerChild', 204_800],
    [
      'CELERY_BROKER_TRANSPORT_OPTIONS',
      '{"visibility_timeout": "12h"}',
      'brokerTransportOptions',
      { visibility_timeout: 43_200 },
    ],
    // With a comment behind them, which docker run --env-file keeps.
    ['CELERY_WORKER_CONCURRENCY', '8 # slots', 'workerConcurrency', 8],
    ['CELERY_TASK_ACKS_LATE', '"true" # late', 'taskAcksLate', true],
    ['CELERY_TASK_SERIALIZER', 'json # all', 'taskSerializer', 'json'],
    ['CELERY_TASK_DEFAULT_QUEUE', '"mails" # all', 'taskDefaultQueue', 'mails'],
    // A `#` that may be part of the value is kept.
    ['CELERY_TASK_QUEUES', 'mails #1,mails #2', 'taskQueues', ['mails #1', 'mails #2']],
    ['CELERY_TASK_ROUTES', '{"a.b": "mails #1"}', 'taskRoutes', { 'a.b': 'mails #1' }],
    ['CELERY_TASK_ROUTES', '{"a.b": "mails"} # all', 'taskRoutes', { 'a.b': 'mails' }],
    ['CELERY_WORKER_CONCURRENCY', '10.000', 'workerConcurrency', 10],
    ['CELERY_TASK_ACKS_LATE', '# not yet', 'taskAcksLate', false],
    ['CELERY_WORKER_LOG_FORMAT', '%(asctime)s # %(message)s', 'workerLogFormat', '%(asctime)s # %(message)s'],
    // Python literals.
    ['CELERY_TASK_ROUTES', "{'mail.*': 'mails',}", 'taskRoutes', { 'mail.*': 'mails' }],
    ['CELERY_ACCEPT_CONTENT', "('json',)", 'acceptContent', ['json']],
    ['CELERY_ACCEPT_CONTENT', 'None', 'acceptContent', ['json']],
    ['CELERY_BROKER_URL', "['redis://a', 'redis://b']", 'brokerUrl', ['redis://a', 'redis://b']],
    // With other separators.
    ['CELERY_ACCEPT_CONTENT', 'JSON yaml', 'acceptContent', ['json', 'yaml']],
    ['CELERY_ACCEPT_CONTENT', '"json","yaml"', 'acceptContent', ['json', 'yaml']],
    ['CELERY_IMPORTS', './my tasks.mjs\n./b.mjs', 'imports', ['./my tasks.mjs', './b.mjs']],
    ['CELERY_TASK_SERIALIZER', 'JSON', 'taskSerializer', 'json'],
    ['\uFEFFCELERY_TASK_ACKS_LATE', 'true', 'taskAcksLate', true],
    ['\uFEFFREDIS_URL', 'redis://h # here', 'brokerUrl', 'redis://h'],
  ])('%s=%s is parsed without a warning', (variable, value, key, expected) => {
    const config = resolveConfig({ env: { [variable]: value } });
    expect(config[key]).toEqual(expected);
    expect(config.warnings).toEqual([]);
  });

  test('an invalid value is rejected with an error that names its variable', () => {
    expect(refusal({ env: { CELERY_WORKER_CONCURRENCY: 'many' } })).toBe(
      'CELERY_WORKER_CONCURRENCY must be a whole number from 1, or null, "auto" or "cores", not "many"',
    );
    expect(refusal({ env: { CELERY_TASK_TIME_LIMIT: '10x' } })).toContain(
      'must be a number from 0, or null, not "10x"',
    );
    expect(refusal({ env: { CELERY_TASK_ACKS_LATE: 'perhaps' } })).toBe(
      'CELERY_TASK_ACKS_LATE must be true or false, not "perhaps"',
    );
  });

  test.each([
    ['CELERY_WORKER_CONCURRENCY', '1,000', 'write a point before fractions, and nothing between thousands'],
    ['CELERY_TASK_DEFAULT_QUEUE', 'None', 'leave it out for the default'],
    [
      'CELERIAC_MANAGER_API_KEYS',
      '{"ci": {key: hunter2}}',
      'line 1, column 14: expected a value, such as a number or a text in quotes',
    ],
    ['CELERY_TASK_ROUTES', '{“a”: “b”}', 'line 1, column 2: expected a key; use straight quotes'],
    ['CELERY_BROKER_URL', '[“redis://a”]', 'use straight quotes'],
    ['CELERY_TIMEZONE', 'new york', 'did you mean "America/New_York"\\?'],
    ['CELERY_WORKER_CONCURRENCY', '${CPUS}', '\\$\\{CPUS\\} was not expanded, as it would be by a shell'],
  ])('%s=%s is rejected with the hint: %s', (variable, value, advice) => {
    expect(refusal({ env: { [variable]: value } })).toMatch(new RegExp(`^${variable} must be .*; ${advice}$`, 's'));
  });

  test.each([
    ['CELERY_TASK_ACK_LATE', 'CELERY_TASK_ACKS_LATE'],
    ['CELERY_RESULT_EXPIRE', 'CELERY_RESULT_EXPIRES'],
    ['CELERY_CONCURRENCY', 'CELERY_WORKER_CONCURRENCY'],
    ['CELERYD_CONCURRENCY', 'CELERY_WORKER_CONCURRENCY'],
    ['CELERY_TASK_RESULT_EXPIRES', 'CELERY_RESULT_EXPIRES'],
    ['CELERY_WORKER_LOG_LEVEL', 'CELERY_WORKER_LOGLEVEL'],
    ['celery_broker_url', 'CELERY_BROKER_URL'],
    ['CELERIAC_LEASE_SECOND', 'CELERIAC_LEASE_SECONDS'],
    ['CELERIAC_MANAGER_API_KEY', 'CELERIAC_MANAGER_API_KEYS'],
    ['CELERIAC_BROKER_URL', 'CELERY_BROKER_URL'],
    ['CELERIAC_TASK_ACKS_LATE', 'CELERY_TASK_ACKS_LATE'],
    ['CELERIAC_WORKER_QUEUES', 'CELERY_WORKER_QUEUES'],
  ])('the unknown variable %s causes a warning that suggests %s', (variable, meant) => {
    expect(resolveConfig({ env: { [variable]: '1' } }).warnings).toEqual([
      expect.stringMatching(`^the variable ${variable} is .*ignored; did you mean ${meant}\\?$`),
    ]);
  });

  test.each(['CELERY_REDIS', 'CELERIAC_METRICS', 'CELERY_WORKER', 'CELERIAC'])(
    'the variables that Kubernetes sets for a Service %s are silently ignored',
    (service) => {
      const link = 'tcp://[fd00::1]:80';
      const made = { PORT: link, PORT_80_TCP: link, PORT_80_TCP_PORT: '80', PORT_80_TCP_ADDR: 'fd00::1' };
      const more = { PORT_80_TCP_PROTO: 'tcp', SERVICE_HOST: 'fd00::1', SERVICE_PORT: '80', SERVICE_PORT_HTTP: '80' };
      const env = Object.fromEntries(
        Object.entries({ ...made, ...more }).map(([name, value]) => [`${service}_${name}`, value]),
      );
      expect(resolveConfig({ env })).toEqual(resolveConfig());
    },
  );

  test('the variables of a Kubernetes Service named redis do not select a broker by themselves', () => {
    const env = { REDIS_PORT: 'tcp://10.0.0.1:6380', REDIS_SERVICE_HOST: '10.0.0.1' };
    expect(resolveConfig({ env }).brokerUrl).toBe('redis://localhost:6379/0');
    expect(resolveConfig({ env, explicit: { brokerUrl: 'redis://app' } }).resultBackend).toBeNull();
    expect(resolveConfig({ env: { ...env, REDIS_HOST: 'redis' } }).brokerUrl).toBe('redis://redis:6380/0');
  });

  test.each([
    ['REDIS_HOST', 'redis://h:1/2'],
    ['REDIS_HOST', 'h:6379'],
    ['REDIS_PORT', 'six'],
    ['REDIS_DB', 'results'],
  ])('%s=%s is refused', (variable, value) => {
    expect(refusal({ env: { [variable]: value } })).toMatch(new RegExp(`^${variable} must be `));
  });

  test("the variables of Celery's own commands cause no warning", () => {
    const env = {
      CELERY_APP: 'x',
      CELERY_WORKER_QUEUES: 'a',
      CELERY_LOG_LEVEL: '1',
      CELERY_BEAT_SCHEDULE: 'x',
      CELERY_WORKER_LOGLEVEL: 'info',
      CELERYD_NODES: '1',
      HOME: '/',
    };
    expect(resolveConfig({ env }).warnings).toEqual([]);
  });
});

test('trailing whitespace in a setting name is ignored', () => {
  expect(resolveConfig({ module: { 'task_time_limit ': 5 } }).taskTimeLimit).toBe(5);
});

describe('transport options', () => {
  test('accept camelCase names', () => {
    const brokerTransportOptions = { visibilityTimeout: 5, priority_steps: [0] };
    expect(resolveConfig({ explicit: { brokerTransportOptions } })).toMatchObject({
      brokerTransportOptions: { visibility_timeout: 5, priority_steps: [0] },
      warnings: [],
    });
  });

  test('cause a warning if they are unknown or set at the top level', () => {
    const module = { broker_transport_options: { visiblity_timeout: 5 }, visibility_timeout: 5 };
    expect(resolveConfig({ module }).warnings).toEqual([
      'the settings module: broker_transport_options: the option "visiblity_timeout" has no effect; did you mean "visibility_timeout"?',
      'the settings module: the setting "visibility_timeout" has no effect: set it in broker_transport_options',
    ]);
  });
});

test('a queue name that seems to end in a comment causes a warning', () => {
  const warningsOf = (env: Record<string, string>) => resolveConfig({ env }).warnings;
  expect(warningsOf({ CELERY_TASK_DEFAULT_QUEUE: 'mails # all' })).toEqual([
    'CELERY_TASK_DEFAULT_QUEUE is "mails # all": a trailing comment becomes part of the value, put it on a line of its own',
  ]);
  expect(resolveConfig({ env: { CELERY_TASK_DEFAULT_QUEUE: 'mails #1' } }).taskDefaultQueue).toBe('mails #1');
  expect(warningsOf({ CELERY_TASK_DEFAULT_QUEUE: '"mails #1"' })).toEqual([]);
});

test('an invalid transport option value causes a warning', () => {
  const env = { CELERY_BROKER_TRANSPORT_OPTIONS: '{"visibility_timeout": "long"}' };
  expect(resolveConfig({ env })).toMatchObject({
    brokerTransportOptions: { visibility_timeout: 'long' },
    warnings: ['CELERY_BROKER_TRANSPORT_OPTIONS: visibility_timeout must be a number from 0, not "long"'],
  });
});

test('a soft time limit that is not below the hard limit causes a warning', () => {
  const config = resolveConfig({ explicit: { taskTimeLimit: 60 }, env: { CELERY_TASK_SOFT_TIME_LIMIT: '60' } });
  expect(config.warnings).toEqual([expect.stringContaining('task_soft_time_limit (60) has no effect')]);
});

test('settingWithOrigin names the source of a setting', () => {
  const config = resolveConfig({ explicit: { brokerUrl: 'x' }, env: { CELERY_RESULT_BACKEND: 'y' } });
  expect([settingWithOrigin(config, 'broker_url'), settingWithOrigin(config, 'result_backend')]).toEqual([
    'broker_url (the app)',
    'result_backend (CELERY_RESULT_BACKEND)',
  ]);
  expect(settingWithOrigin(config, 'redbeat_redis_url')).toBe('redbeat_redis_url');
});

test("a setting's kind normalizes a valid value and rejects an invalid one", () => {
  const { kind } = SETTINGS.worker_concurrency;
  expect([kind.check('auto'), kind.check('many')]).toEqual([null, undefined]);
});

describe('the settings table', () => {
  test('every default is valid for its setting', () => {
    for (const name of SETTING_NAMES) {
      const row: Row<unknown> = SETTINGS[name];
      expect([name, row.kind.check(row.default)]).toEqual([name, row.default]);
    }
  });

  test('no two settings share a camelCase name or a variable', () => {
    expect(new Set(SETTING_NAMES.map(camelCase)).size).toBe(SETTING_NAMES.length);
    expect(new Set(SETTING_NAMES.map(environmentVariable)).size).toBe(SETTING_NAMES.length);
  });

  test('no setting is defined in two files', () => {
    const names = SECTIONS.flatMap(([, rows]) => Object.keys(rows));
    expect(names.toSorted()).toEqual(SETTING_NAMES.toSorted());
  });

  test('docs/settings.md is up to date (npm run docs)', () => {
    expect(readFileSync(new URL('../../../docs/settings.md', import.meta.url), 'utf8')).toBe(settingsDocument());
  });
});

describe('censored settings', () => {
  const config = resolveConfig({
    explicit: {
      brokerUrl: ['redis://:hunter2@a', 'redis://u:hunter2@b/0'],
      redis_password: 'hunter2',
      resultBackend: 'rediss://:hunter2@h/1',
      brokerTransportOptions: { global_keyprefix: 'app:', sentinel_kwargs: { password: 'hunter2' } },
    },
  });

  test('mask secrets and leave other values unchanged', () => {
    expect(JSON.stringify(censor(config, true))).not.toContain('hunter2');
    expect(censor(config)).toEqual({
      broker_url: ['redis://:**@a', 'redis://u:**@b/0'],
      redis_password: '********',
      result_backend: 'rediss://:**@h/1',
      broker_transport_options: { global_keyprefix: 'app:', sentinel_kwargs: { password: '********' } },
    });
  });

  test('mask secrets in the signatures and URLs of periodic tasks', () => {
    const login = new Signature({ task: 'login', args: [], kwargs: { user: 'ann', password: 'hunter2' }, options: {} });
    const entry = { task: 'sync', schedule: 60, args: [new URL('https://ann:hunter2@h/')], options: { link: login } };
    expect(censor(resolveConfig({ explicit: { beatSchedule: { entry } } }))['beat_schedule']).toMatchObject({
      entry: { args: ['https://ann:**@h/'], options: { link: { kwargs: { user: 'ann', password: '********' } } } },
    });
  });

  test('mask the same names as the history, with those of celeriac_secret_names', () => {
    const kwargs = {
      pwd: 'a',
      jwt: 'b',
      auth: ['ann', 'c'],
      customerIban: 'd',
      url: 'https://h/?iban=e',
      author: 'ann',
    };
    const explicit = { celeriacSecretNames: ['iban'], beatSchedule: { entry: { task: 'sync', schedule: 60, kwargs } } };
    const stars = '********';
    expect(censor(resolveConfig({ explicit }))['beat_schedule']).toMatchObject({
      entry: {
        kwargs: { pwd: stars, jwt: stars, auth: stars, customerIban: stars, url: 'https://h/?iban=**', author: 'ann' },
      },
    });
  });

  test('mask a password from REDIS_PASSWORD', () => {
    expect(
      JSON.stringify(censor(resolveConfig({ env: { REDIS_HOST: 'h', REDIS_PASSWORD: 'hunter2' } }), true)),
    ).not.toContain('hunter2');
  });

  test('distinguish explicit values from defaults', () => {
    expect([isGiven(config, 'redis_password'), isGiven(config, 'task_acks_late')]).toEqual([true, false]);
    expect(Object.keys(censor(config, true))).toHaveLength(SETTING_NAMES.length);
  });
});
