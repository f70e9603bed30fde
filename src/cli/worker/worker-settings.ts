/** Converts the options of `celeriac worker` to settings, and rejects invalid values and combinations. */
import type { Config, Settings } from '../../config/config.ts';
import { SETTING_NAMES, SETTINGS, type Row, type SettingName } from '../../config/table.ts';
import { nearestName } from '../../util/values/nearest.ts';
import type { AutoscaleRange } from '../../worker/pool/base/autoscale.ts';
import { poolNamed, type PoolName } from '../../worker/pool/create.ts';
import { CommandError, EX_USAGE } from '../base/exit-codes.ts';
import { umask } from '../base/options.ts';

/** The options whose value is that of one setting. */
const SETTING_OF = {
  concurrency: 'worker_concurrency',
  pool: 'worker_pool',
  prefetchMultiplier: 'worker_prefetch_multiplier',
  disablePrefetch: 'worker_disable_prefetch',
  timeLimit: 'task_time_limit',
  softTimeLimit: 'task_soft_time_limit',
  childConcurrency: 'celeriac_child_concurrency',
  maxTasksPerChild: 'worker_max_tasks_per_child',
  maxMemoryPerChild: 'worker_max_memory_per_child',
  statedb: 'worker_state_db',
  logFormat: 'worker_log_format',
  logfile: 'worker_logfile',
  pidfile: 'worker_pidfile',
  uid: 'worker_uid',
  gid: 'worker_gid',
  executable: 'worker_executable',
  healthPort: 'celeriac_health_port',
  metricsPort: 'celeriac_metrics_port',
  scheduler: 'beat_scheduler',
} as const satisfies Record<string, SettingName>;

type PlainFlags = { readonly [Flag in keyof typeof SETTING_OF]?: Settings[(typeof SETTING_OF)[Flag]] };

export interface SettingFlags extends PlainFlags {
  readonly taskEvents?: boolean;
  readonly events?: boolean;
  readonly autoscale?: AutoscaleRange;
  readonly umask?: number;
  readonly schedule?: string;
  readonly scheduleFilename?: string;
}

/**
 * Returns the settings that the command line specifies.
 *
 * @param given - positional settings such as `task_acks_late=true` or `prefetch_multiplier=2`.
 * @throws CommandError (usage) for an unknown setting name.
 */
export function settingsOf(flags: SettingFlags, given: readonly string[]): Settings {
  return {
    ...Object.fromEntries(Object.entries(SETTING_OF).map(([flag, name]) => [name, flags[flag as keyof PlainFlags]])),
    worker_send_task_events: flags.taskEvents ?? flags.events,
    worker_autoscale_max: flags.autoscale?.max,
    worker_autoscale_min: flags.autoscale?.min,
    worker_umask: flags.umask === undefined ? undefined : `0${flags.umask.toString(8)}`,
    beat_schedule_filename: flags.scheduleFilename ?? flags.schedule,
    ...readSettings(given, 'worker'),
  };
}

/**
 * Parses `name=value` command-line arguments into settings. Counterpart: Celery's config_from_cmdline.
 *
 * @param namespace - the prefix to try if a name is not a setting by itself.
 * @throws CommandError (usage) for an unknown setting name.
 */
export function readSettings(given: readonly string[], namespace: 'worker' | 'beat'): Settings {
  return Object.fromEntries(given.map((text) => readSetting(text, namespace)));
}

function readSetting(text: string, namespace: string): [string, unknown] {
  const at = text.indexOf('=');
  // Normalize the name as Celery does: ignore case, and read dots as underscores. A leading `_` stands for the
  // command's prefix (`worker_` or `beat_`), which the lookup below tries. Celery also allows a type before the value,
  // as in `name=(int)5`. That is stripped at the end, because each setting has a known type.
  const key = text.slice(0, at).trim().toLowerCase().replaceAll('.', '_').replace(/^_/u, '');
  if (at < 1) {
    const advice = /\.[cm]?[jt]s$/iu.test(text) ? `specify the module of your app with -A ${text}` : 'write name=value';
    throw new CommandError(EX_USAGE, `error: "${text}" is not a setting; ${advice}`);
  }
  const name =
    SETTING_NAMES.find((known) => known === key) ?? SETTING_NAMES.find((known) => known === `${namespace}_${key}`);
  if (name === undefined) {
    const nearest = nearestName(key, SETTING_NAMES);
    throw new CommandError(
      EX_USAGE,
      `error: unknown setting "${key}"${nearest === null ? ', docs/settings.md lists them' : `, did you mean "${nearest}"?`}`,
    );
  }
  const { kind }: Row<unknown> = SETTINGS[name];
  return [name, kind.fromText(text.slice(at + 1).replace(/^\([a-z]+\)/u, ''))];
}

/**
 * Resolves a pool name. Also accepts Celery's other pool names, and `auto`, which selects the default pool (the worker
 * may log advice about a better one).
 *
 * @throws CommandError if the name is unknown.
 */
export function poolOf(setting: string | null): PoolName {
  const pool = poolNamed(setting);
  if (pool !== undefined) return pool;
  throw new CommandError(
    EX_USAGE,
    `error: unknown pool "${setting}" (-P, worker_pool); known: async, solo, threads, prefork`,
  );
}

/**
 * Parses the `worker_umask` setting.
 *
 * @throws CommandError if the value is not a valid umask.
 */
export function umaskOf(setting: string | null): number | undefined {
  if (setting === null) return undefined;
  try {
    return umask(setting);
  } catch {
    const given = JSON.stringify(setting);
    throw new CommandError(
      EX_USAGE,
      `error: worker_umask must be an octal number with a leading 0, as "022", not ${given}`,
    );
  }
}

/**
 * Returns the `--autoscale` range, or undefined if the pool size is fixed.
 *
 * @throws CommandError for the solo pool, which always runs one task at a time.
 */
export function autoscaleOf(
  { workerAutoscaleMax: max, workerAutoscaleMin: min }: Config,
  pool: PoolName,
): AutoscaleRange | undefined {
  if (max === null) return undefined;
  if (pool === 'solo') throw new CommandError(EX_USAGE, 'error: --autoscale: pool solo has one slot');
  return { max, min: Math.min(max, Math.max(1, min)) };
}
