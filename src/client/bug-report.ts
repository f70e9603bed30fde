/** Collects the information for a bug report, with secrets masked. Celery: bugreport of celery/app/utils.py, 5.6.3. */
import { arch, platform, release } from 'node:os';
import { brokerSettings } from '../broker/base/settings.ts';
import { censor } from '../config/config.ts';
import { STARS } from '../util/values/masked-text.ts';
import { isObjectNotArray } from '../util/values/objects.ts';
import { maskUrl } from '../util/values/masked-url.ts';
import { packageVersion } from '../util/system/package-version.ts';
import type { CoreApp } from './app.ts';

/**
 * The Celery version whose behavior celeriac matches. The report lists it first, for easy comparison with the reports
 * of Python workers.
 */
const CELERY_VERSION = '5.7';

/** Returns the bug report as formatted text. */
export function bugReport(app: CoreApp): string {
  return asText(bugReportFacts(app));
}

type Facts = ReturnType<typeof bugReportFacts>;

export function bugReportFacts(app: CoreApp) {
  const { config } = app;
  return {
    software: {
      celery: CELERY_VERSION,
      celeriac: packageVersion(),
      node: process.versions.node,
      openssl: process.versions.openssl,
    },
    platform: { system: platform(), arch: arch(), release: release() },
    app: app.name,
    transport: brokerSettings(config, 'read').target.displayUrl,
    results: config.resultBackend === null ? 'disabled' : maskUrl(config.resultBackend, config.celeriacSecretNames),
    tasks: app.registry.names(),
    settings: withoutBeatArguments(censor(config)),
    warnings: config.warnings,
  };
}

/** A positional argument has no name that could mark it as a secret. */
function withoutBeatArguments(settings: Record<string, unknown>): Record<string, unknown> {
  const { beat_schedule: schedule } = settings;
  if (!isObjectNotArray(schedule)) return settings;
  const entries = Object.entries(schedule).map(([name, entry]) => [
    name,
    isObjectNotArray(entry) && 'args' in entry ? { ...entry, args: STARS } : entry,
  ]);
  return { ...settings, beat_schedule: Object.fromEntries(entries) };
}

function asText({ software, platform: system, app, transport, results, tasks, settings, warnings }: Facts): string {
  const pairs = (record: Readonly<Record<string, string>>): string =>
    Object.entries(record)
      .map(([name, value]) => `${name}:${value}`)
      .join(' ');
  return [
    '',
    `software -> ${pairs(software)}`,
    `platform -> ${pairs(system)}`,
    `app      -> ${app} (${tasks.length} tasks)`,
    `settings -> transport:${transport} results:${results}`,
    '',
    ...Object.entries(settings).map(([name, value]) => `${name}: ${formatValue(value)}`),
    ...warnings.map((warning) => `warning: ${warning}`),
    '',
  ].join('\n');
}

function formatValue(value: unknown): string {
  if (typeof value === 'function') return `<function ${value.name}>`;
  return JSON.stringify(value, (_key, item: unknown) => {
    if (typeof item === 'function') return `<function ${item.name}>`;
    return item instanceof RegExp || typeof item === 'bigint' ? String(item) : item;
  });
}
