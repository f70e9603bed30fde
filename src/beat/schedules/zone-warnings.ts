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
