/** Formats times for `worker_log_datefmt` as Python's `time.strftime` does: in local time, and with English names. */
import { strftime } from '../util/packages.cjs';

/** Returns noon of a day that is `days` after the date. At midnight, the package counts one day too few for `%j`. */
function noonOf(date: Date, days = 0): Date {
  return new Date(date.getFullYear(), date.getMonth(), date.getDate() + days, 12);
}

/** Returns the Thursday of the date's ISO 8601 week, which belongs to that day's year. */
function thursdayOf(date: Date): Date {
  return noonOf(date, 3 - ((date.getDay() + 6) % 7));
}

/** The directives that the package lacks, or formats in another way than Python. */
const DIRECTIVES: Readonly<Record<string, (date: Date) => string | undefined>> = {
  '%c': () => '%a %b %e %T %Y',
  '%g': (date) => strftime()('%y', thursdayOf(date)),
  '%G': (date) => strftime()('%Y', thursdayOf(date)),
  '%j': (date) => strftime()('%j', noonOf(date)),
  '%V': (date) => String(Math.ceil(Number(strftime()('%j', thursdayOf(date))) / 7)).padStart(2, '0'),
  '%X': () => '%T',
  '%Z': (date) => new Intl.DateTimeFormat('en', { timeZoneName: 'short' }).formatToParts(date).at(-1)?.value,
  '%': () => '%%',
};

/** Returns a function that formats a date. The package is loaded here, so that writing a line cannot fail on that. */
export function timeFormatter(format: string): (date: Date) => string {
  const formatDate = strftime();
  return (date) =>
    formatDate(
      format.replace(/%.?/gu, (directive) => DIRECTIVES[directive]?.(date) ?? directive),
      date,
    );
}
