import type { Config } from './config.ts';

/**
 * Returns the app's time zone, like Celery's `app.timezone`. The system zone is used if `timezone` is unset and
 * `enable_utc` is false.
 */
export function zoneOf({ timezone, enableUtc }: Pick<Config, 'timezone' | 'enableUtc'>): string {
  return timezone ?? (enableUtc ? 'UTC' : usableZone(Intl.DateTimeFormat().resolvedOptions().timeZone));
}

/**
 * Falls back to UTC if Node has no name for the system zone. This happens with `TZ=:/etc/localtime` or an empty TZ,
 * where Node's clocks show UTC.
 */
export function usableZone(system: string | undefined): string {
  return system === undefined || system === 'Etc/Unknown' ? 'UTC' : system;
}
