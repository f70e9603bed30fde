/** Warnings about time zones that Node.js accepts, but in which a crontab may run at an unexpected hour. */
import { isMainThread } from 'node:worker_threads';
import { globalSingleton } from '../../util/values/global-singleton.ts';

/** The IANA names that have three letters. Node.js accepts others too, as the aliases that Java once defined. */
const IANA_NAMES = new Set('CET EET EST GMT HST MET MST PRC ROC ROK UCT UTC WET'.split(' '));

/** Warns once per process if a valid zone is an abbreviation that is no IANA name. */
export function warnIfAbbreviated(timeZone: string): void {
  const name = timeZone.toUpperCase();
  if (!/^[A-Z]{3}$/u.test(name) || IANA_NAMES.has(name) || !isMainThread) return;
  const warned = globalSingleton('warnedZones', () => new Set<string>());
  if (warned.has(name)) return;
  warned.add(name);
  const meaning = new Intl.DateTimeFormat('en-US', { timeZone }).resolvedOptions().timeZone;
  process.emitWarning(
    `the timezone "${timeZone}" of a crontab is not an IANA name, and Node.js reads it as ${meaning}. ` +
      'Write that name, or the name of the zone that you mean',
    'CeleriacWarning',
  );
}

/**
 * Returns a warning if the time zone data is more than a year old, or else null.
 *
 * @param version - a release of the IANA database, such as `2025c`. It does not say the month, so a year's first
 * release counts as one of May, and a later one as one of December.
 */
export function oldZoneDataWarning(version = process.versions['tz'], now = Date.now()): string | null {
  const [, year, letter] = /^(\d{4})([a-z]+)$/u.exec(version ?? '') ?? [];
  if (year === undefined || now < Date.UTC(Number(year) + 1, letter === 'a' ? 4 : 11)) return null;
  return (
    `Node.js has time zone data of ${year} (${version}), so crontabs run at the wrong hour in zones whose rules have ` +
    'changed since: update Node.js'
  );
}
