/**
 * The sources from which libpq, and so Python's PostgreSQL drivers, take what a URL leaves open. Counterpart:
 * "Environment Variables", "The Connection Service File" and "The Password File" in PostgreSQL's manual.
 */
import { existsSync, readFileSync } from 'node:fs';
import { homedir, userInfo } from 'node:os';
import { join } from 'node:path';
import { decodeSecret } from '../../config/read-text.ts';
import { tryOr } from '../../util/values/try-or.ts';

type Parameters = Readonly<Record<string, string | undefined>>;

/** The parameters whose variable is `PG` and their name. */
const FROM_VARIABLES = 'host hostaddr port user password passfile options sslmode sslrootcert sslcert sslkey'.split(
  ' ',
);
/** The folders in which the usual builds of libpq look for the server's socket. */
const SOCKET_FOLDERS = ['/var/run/postgresql', '/tmp'];
const DEFAULT_PORT = '5432';

export function libpqEnvironment(): Parameters {
  const entries = FROM_VARIABLES.map((name) => [name, process.env[`PG${name.toUpperCase()}`]] as const);
  return { ...Object.fromEntries(entries), dbname: process.env['PGDATABASE'] };
}

/** Returns the name of the system's user, which libpq takes if no user is named. A container's user may have none. */
export function systemUser(): string | undefined {
  return tryOr(() => userInfo().username, undefined);
}

/** Returns the path of a file in the user's home folder, or undefined if there is no such file. */
export function homeFile(name: string): string | undefined {
  const path = join(process.env['HOME'] || homedir(), name);
  return existsSync(path) ? path : undefined;
}

/** Returns the parameters of a service, or undefined if neither the user's nor the system's file defines it. */
export function readService(service: string): Parameters | undefined {
  const { PGSERVICEFILE: own, PGSYSCONFDIR: system } = process.env;
  const files = [own || homeFile('.pg_service.conf'), join(system || '/etc/postgresql-common', 'pg_service.conf')];
  for (const file of files) {
    const lines = linesOf(file).map((line) => line.trim());
    const start = lines.indexOf(`[${service}]`);
    if (start === -1) continue;
    const end = lines.findIndex((line, i) => i > start && line.startsWith('['));
    const pairs = lines.slice(start + 1, end === -1 ? undefined : end).map((line) => /^(\w+)=(.*)$/su.exec(line));
    // If a parameter is repeated, its first value counts.
    return Object.fromEntries(pairs.toReversed().flatMap((pair) => (pair === null ? [] : [[pair[1] ?? '', pair[2]]])));
  }
  return undefined;
}

/** Returns the password in the first matching line of a password file: `host:port:database:user:password`. */
export function passwordIn(file: string | undefined, connection: Parameters): string | undefined {
  const { host = 'localhost', port = DEFAULT_PORT, user, database = user } = connection;
  const wanted = [SOCKET_FOLDERS.includes(host) ? 'localhost' : host, port, database, user];
  const unescaped = (field: string): string => field.replace(/\\(.)/gu, '$1');
  for (const line of linesOf(file)) {
    const fields = [...`${line}:`.matchAll(/((?:\\.|[^:\\])*):/gu)].map(([, field = '']) => field);
    const isMatch = wanted.every((value, i) => fields[i] === '*' || unescaped(fields[i] ?? '') === value);
    if (isMatch && fields[4] !== undefined) return unescaped(fields[4]);
  }
  return undefined;
}

/** Returns the folder of the local server's socket, which libpq uses if no host is named, or undefined if it has none. */
export function defaultSocketFolder(port = DEFAULT_PORT): string | undefined {
  return SOCKET_FOLDERS.find((folder) => existsSync(join(folder, `.s.PGSQL.${port}`)));
}

/** Returns the lines that are not comments. As in libpq, a file that cannot be read counts as empty. */
function linesOf(file: string | undefined): string[] {
  if (file === undefined) return [];
  const lines = tryOr(() => decodeSecret(readFileSync(file)).split('\n'), []);
  return lines.filter((line) => !line.startsWith('#'));
}
