/**
 * The uppercase setting names from before Celery 4, which all later Celery versions still accept. Counterpart: the
 * `old` attribute of each option in celery/app/defaults.py, 5.7.0.
 */
import { SETTING_NAMES, type SettingName } from './table.ts';

/** Maps each current prefix to the prefix that most of its settings had before Celery 4. */
const PREFIXES: readonly (readonly [now: RegExp, then: string])[] = [
  [/^beat_/, 'CELERYBEAT_'],
  [/^worker_/, 'CELERYD_'],
  [/^task_/, 'CELERY_'],
  [/^(?=(?:event|redis|result|security)_(?!accept)|accept_content|imports|include|timezone)/, 'CELERY_'],
  [/^(?=broker_|control_|enable_utc|result_accept)/, ''],
];

const IRREGULAR_NAMES: Partial<Readonly<Record<SettingName, string>>> = {
  result_cache_max: 'CELERY_MAX_CACHED_RESULTS',
  result_expires: 'CELERY_TASK_RESULT_EXPIRES',
  task_compression: 'CELERY_MESSAGE_COMPRESSION',
  task_eager_propagates: 'CELERY_EAGER_PROPAGATES_EXCEPTIONS',
  task_protocol: 'CELERY_TASK_PROTOCOL',
  task_publish_retry: 'CELERY_TASK_PUBLISH_RETRY',
  task_publish_retry_policy: 'CELERY_TASK_PUBLISH_RETRY_POLICY',
  task_send_sent_event: 'CELERY_SEND_TASK_SENT_EVENT',
  task_serializer: 'CELERY_TASK_SERIALIZER',
  task_soft_time_limit: 'CELERYD_TASK_SOFT_TIME_LIMIT',
  task_time_limit: 'CELERYD_TASK_TIME_LIMIT',
  worker_direct: 'CELERY_WORKER_DIRECT',
  worker_disable_rate_limits: 'CELERY_DISABLE_RATE_LIMITS',
  worker_enable_remote_control: 'CELERY_ENABLE_REMOTE_CONTROL',
  worker_lost_wait: 'CELERYD_WORKER_LOST_WAIT',
  worker_redirect_stdouts: 'CELERY_REDIRECT_STDOUTS',
  worker_redirect_stdouts_level: 'CELERY_REDIRECT_STDOUTS_LEVEL',
  worker_send_task_events: 'CELERY_SEND_EVENTS',
};

function oldName(name: SettingName): string | undefined {
  const [prefix, then] = PREFIXES.find(([now]) => now.test(name)) ?? [];
  return IRREGULAR_NAMES[name] ?? (prefix && `${then}${name.replace(prefix, '').toUpperCase()}`);
}

export const BY_OLD_NAME: ReadonlyMap<string, SettingName> = new Map(
  SETTING_NAMES.flatMap((name) => {
    const old = oldName(name);
    return old === undefined ? [] : [[old, name]];
  }),
);
