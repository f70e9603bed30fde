/**
 * The table of all settings. Each row has Celery's lowercase name, a kind, a default and a description. The rows are
 * defined in `settings/`, one file per topic. The camelCase names, the Config type, the environment variables and
 * docs/settings.md are derived from this table. Names and defaults follow celery/app/defaults.py, 5.7.0; a row's
 * description mentions any default that differs.
 */

import type { EntrySettings } from './entries.ts';
import { type Row } from './row.ts';
import { BEAT } from './settings/beat.ts';
import { BROKER } from './settings/broker.ts';
import { EVENTS } from './settings/events.ts';
import { GENERAL } from './settings/general.ts';
import { HISTORY } from './settings/history.ts';
import { JOBS } from './settings/jobs.ts';
import { MANAGER } from './settings/manager.ts';
import { OWN } from './settings/own.ts';
import { REDBEAT } from './settings/redbeat.ts';
import { RESULTS } from './settings/results.ts';
import { SECURITY } from './settings/security.ts';
import { TASKS } from './settings/tasks.ts';
import { WORKER } from './settings/worker.ts';

export type { Row } from './row.ts';

/**
 * Redeclares `task_routes`, `task_queues` and `beat_schedule` with precise TypeScript types. Their rows would otherwise
 * be typed as `unknown` or as an arbitrary dict.
 */
const ENTRIES: { readonly [N in keyof EntrySettings]: Row<EntrySettings[N]> } = {
  task_routes: TASKS.task_routes,
  task_queues: TASKS.task_queues,
  beat_schedule: BEAT.beat_schedule,
};

export const SETTINGS = {
  ...GENERAL,
  ...SECURITY,
  ...BROKER,
  ...TASKS,
  ...WORKER,
  ...RESULTS,
  ...EVENTS,
  ...BEAT,
  ...REDBEAT,
  ...OWN,
  ...JOBS,
  ...HISTORY,
  ...MANAGER,
  ...ENTRIES,
} as const;

/** The settings grouped into the sections of docs/settings.md. */
export const SECTIONS: readonly (readonly [title: string, rows: Readonly<Record<string, unknown>>])[] = [
  ['General', GENERAL],
  ['Signed messages', SECURITY],
  ['Broker', BROKER],
  ['Tasks', TASKS],
  ['Worker', WORKER],
  ['Results', RESULTS],
  ['Events and remote control', EVENTS],
  ['Beat', BEAT],
  ['Redbeat', REDBEAT],
  ["celeriac's own", OWN],
  ['Jobs', JOBS],
  ['History', HISTORY],
  ['Job manager', MANAGER],
];

export type SettingName = keyof typeof SETTINGS;

export const SETTING_NAMES = Object.keys(SETTINGS) as readonly SettingName[];

/** Converts a snake_case name to camelCase, such as task_acks_late to taskAcksLate. */
export type CamelCase<S extends string> = S extends `${infer Head}_${infer Tail}`
  ? `${Head}${Capitalize<CamelCase<Tail>>}`
  : S;

export function camelCase(name: string): string {
  return name.replace(/_([a-z0-9])/g, (_match, letter: string) => letter.toUpperCase());
}

/**
 * Returns the environment variable for a setting, such as CELERY_TASK_ACKS_LATE. Settings that exist only in celeriac
 * use the CELERIAC_ prefix.
 */
export function environmentVariable(name: SettingName): string {
  const { env } = SETTINGS[name] as Row<unknown>;
  return env ?? (name.startsWith('celeriac_') ? name : `celery_${name}`).toUpperCase();
}
