/**
 * Parses database URLs the way dj-database-url, django-environ, SQLAlchemy and libpq do.
 * Invariant: passwords never appear in `displayUrl` or in error messages.
 */
import { existsSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import type { ConnectionOptions } from 'node:tls';
import { normalizePem } from '../../config/read-text.ts';
import { ConfigError } from '../../errors.ts';
import { maskUrl } from '../../util/values/masked-url.ts';
import { defaultSocketFolder, homeFile, libpqEnvironment, passwordIn, readService, systemUser } from './libpq.ts';

export interface FileTarget {
  readonly engine: 'sqlite';
  readonly displayUrl: string;
  readonly path: string;
  readonly warnings: readonly string[];
}

export interface ServerTarget {
  readonly engine: 'postgresql' | 'mysql';
  readonly displayUrl: string;
  /**
   * Host name, IP address or Unix socket path (the socket file for MySQL, its directory for PostgreSQL). For this and
   * the following fields, undefined means the driver's default.
   */
  readonly host: string | undefined;
  readonly port: number | undefined;
  readonly user: string | undefined;
  readonly password: string | undefined;
  readonly database: string | undefined;
  /** TLS options, or null to connect without TLS. */
  readonly tls: ConnectionOptions | null;
  /** If true, fall back to an unencrypted connection when the server does not support TLS. */
  readonly isTlsOptional: boolean;
  /** PostgreSQL's `options` connection parameter. */
  readonly serverOptions: string | undefined;
  readonly warnings: readonly string[];
}

export type DatabaseTarget = FileTarget | ServerTarget;

const ENGINES: ReadonlyMap<string, DatabaseTarget['engine']> = new Map([
  ...['postgres', 'postgresql', 'psql', 'pgsql', 'postgis'].map((scheme) => [scheme, 'postgresql'] as const),
  ...['mysql', 'mysql2', 'mariadb', 'mysqlgis', 'mysql-connector'].map((scheme) => [scheme, 'mysql'] as const),
  ...['sqlite', 'sqlite3', 'spatialite'].map((scheme) => [scheme, 'sqlite'] as const),
]);

/** Maps MySQL's TLS mode names to PostgreSQL's, which this module uses internally. */
const MYSQL_MODES: ReadonlyMap<string, string> = new Map([
  ['disabled', 'disable'],
  ['preferred', 'prefer'],
  ['required', 'require'],
  ['verify_ca', 'verify-ca'],
  ['verify_identity', 'verify-full'],
]);
/** libpq's modes, and node-postgres' `no-verify`, which is `require` without the default root certificate. */
const MODES = ['disable', 'allow', 'prefer', 'no-verify', 'require', 'verify-ca', 'verify-full'];

/** URL options that only configure Python's driver. They are ignored without a warning. */
const IGNORED_OPTIONS = /^(?:charset|conn_\w+|atomic_requests|autocommit|timeout|connect_timeout|keepalives\w*)$/u;

/**
 * Matches the scheme and the rest. SQLAlchemy URLs can add a Python driver to the scheme, as in
 * `postgresql+psycopg2://`.
 */
const URL_PARTS = /^([a-z][a-z\d-]*)(?:\+\w+)?:\/\/(.*)$/isu;
const SERVER_PARTS = /^(?:([^:/]*)(?::(.*))?@)?(?:\[([^\]]*)\]|([^:/@]*))(?::(\d*))?(?:\/([^@]*))?$/su;
const EXAMPLES = 'postgres://USER:PASSWORD@HOST/NAME, mysql://... or sqlite:////PATH';
const ONE_SERVER = 'celeriac connects to one server; name only the primary';

/**
 * Parses a database URL.
 * @param setting - the setting that provided the URL, for error messages
 * @throws ConfigError
 */
export function parseDatabaseUrl(url: string, setting: string): DatabaseTarget {
  const displayUrl = maskUrl(url);
  const fail = (problem: string): never => {
    throw new ConfigError(`${setting}: ${problem}`);
  };
  const [, scheme = '', rest = ''] = URL_PARTS.exec(url.trim()) ?? [];
  const engine = ENGINES.get(scheme.toLowerCase());
  if (engine === undefined) {
    const given = scheme === '' ? 'this is not a URL' : `celeriac cannot keep results in "${scheme}"`;
    return fail(`${given}; write ${EXAMPLES}`);
  }
  const [location, query] = engine === 'sqlite' ? splitAtQuery(rest, 0) : splitServerUrl(rest);
  const options = new Options(query);
  if (engine === 'sqlite') {
    // SQLite URLs have three slashes before a relative path and four before an absolute one.
    const path = location.startsWith('/') ? decoded(location.slice(1)) : '';
    if (path === '' || path === ':memory:') fail('SQLite needs a file: sqlite:///RELATIVE or sqlite:////ABSOLUTE');
    return { engine, displayUrl, path: resolve(path), warnings: options.warnUnused(fail) };
  }
  const parts =
    SERVER_PARTS.exec(location) ??
    fail(/,[^@]*$/u.test(location) ? ONE_SERVER : `the URL cannot be read; write ${EXAMPLES}`);
  const [user, password, address, name, port, path] = parts.slice(1).map((part) => decoded(part) || undefined);
  // django-environ reads `postgres://USER@//SOCKET/NAME`. A `/` in the database's own name is written as %2F.
  const [, socket, database = path] = parts[6]?.startsWith('/') ? (/^(.*)\/(.*)$/su.exec(path ?? '') ?? []) : [];
  options.addDefaults({ host: socket || (address ?? name), port, user, password, dbname: database });
  if (engine === 'postgresql') addLibpqDefaults(options, fail);
  const hostName = options.take('unix_socket', 'host');
  const hostAddress = options.take('hostaddr');
  const portText = options.take('port');
  if (`${hostName}${hostAddress}${portText}`.includes(',') && hostName?.startsWith('/') !== true) fail(ONE_SERVER);
  if (portText !== undefined && !(/^\d+$/u.test(portText) && Number(portText) <= 65_535)) {
    fail('the port must be a number up to 65535');
  }
  const host = hostAddress ?? hostName ?? (engine === 'postgresql' ? defaultSocketFolder(portText) : undefined);
  const isSocket = host?.startsWith('/') === true;
  const { tls, isTlsOptional } = tlsOf(engine, options, isSocket, fail);
  const login = { user: options.take('user'), database: options.take('database', 'dbname', 'db') };
  // The driver reads ~/.pgpass itself, for each connection, but does not take a socket for `localhost`.
  const passfile = options.take('passfile') ?? (engine === 'postgresql' && isSocket ? homeFile('.pgpass') : undefined);
  return {
    engine,
    displayUrl,
    host,
    port: portText === undefined ? undefined : Number(portText),
    ...login,
    password:
      options.take('password', 'passwd') ??
      passwordIn(passfile, { ...login, host: hostName ?? hostAddress, port: portText }),
    // With `hostaddr`, libpq uses `host` only to check the certificate.
    tls: tls === null || hostAddress === undefined || hostName === undefined ? tls : { ...tls, servername: hostName },
    isTlsOptional,
    serverOptions: serverOptionsOf(engine, options),
    warnings: options.warnUnused(fail),
  };
}

/** Splits the part after the scheme into location and query. As in SQLAlchemy, a password may contain a plain `?`. */
function splitServerUrl(text: string): [location: string, query: string] {
  const [location, query] = splitAtQuery(text, 0);
  // An `@` is valid in the value of an option, but not in its name.
  const isInPassword = query.includes('@') && (!SERVER_PARTS.test(location) || /^[^=]*@/u.test(query));
  return isInPassword ? splitAtQuery(text, text.indexOf('@', location.length)) : [location, query];
}

function splitAtQuery(text: string, from: number): [location: string, query: string] {
  const at = text.indexOf('?', from);
  return at === -1 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)];
}

/** Returns PostgreSQL's `options`, with the session settings that Python's drivers make in other ways. */
function serverOptionsOf(engine: ServerTarget['engine'], options: Options): string | undefined {
  if (engine !== 'postgresql') return undefined;
  const given = options.take('options');
  const schema = options.take('currentschema');
  const settings = {
    search_path: given === undefined ? schema : undefined,
    role: options.take('assume_role'),
    timezone: process.env['PGTZ'],
  };
  const words = Object.entries(settings).flatMap(([name, value]) =>
    value ? [`-c ${name}=${value.replace(/[\s\\]/gu, '\\$&')}`] : [],
  );
  return [given ?? [], words].flat().join(' ') || undefined;
}

/** Fills in what the URL leaves open as libpq does: from the service, and then from the environment. */
function addLibpqDefaults(options: Options, fail: (problem: string) => never): void {
  const service = options.take('service') ?? process.env['PGSERVICE'];
  if (service) {
    options.addDefaults(
      readService(service) ?? fail(`the service "${service}" is in no pg_service.conf; set PGSERVICEFILE`),
    );
  }
  options.addDefaults(libpqEnvironment());
  options.addDefaults({ user: systemUser() });
}

/**
 * Builds the TLS options. Like libpq and the MySQL client, it defaults to TLS if the server supports it, and verifies
 * the certificate only on request.
 */
function tlsOf(
  engine: ServerTarget['engine'],
  options: Options,
  isSocket: boolean,
  fail: (problem: string) => never,
): Pick<ServerTarget, 'tls' | 'isTlsOptional'> {
  const read = (path: string | undefined): Buffer | undefined => {
    try {
      return path === undefined ? undefined : normalizePem(readFileSync(path));
    } catch (error) {
      return fail(`a file for TLS cannot be read: ${(error as Error).message}`);
    }
  };
  const authority = options.take('sslrootcert', 'ssl_ca');
  const isSystem = authority === 'system';
  const defaultMode = isSystem ? 'verify-full' : authority === undefined ? 'prefer' : 'verify-ca';
  const given = (options.take('sslmode', 'ssl_mode') ?? defaultMode).toLowerCase();
  const mode = MYSQL_MODES.get(given) ?? given;
  if (!MODES.includes(mode)) fail(`unknown sslmode "${given}"; write one of ${MODES.join(', ')}`);
  const defaultFile = (name: string): string | undefined =>
    engine === 'postgresql' ? homeFile(`.postgresql/${name}`) : undefined;
  const certFile = options.take('sslcert', 'ssl_cert') ?? defaultFile('postgresql.crt');
  const keyFile = options.take('sslkey', 'ssl_key') ?? defaultFile('postgresql.key');
  if (mode === 'disable' || isSocket) return { tls: null, isTlsOptional: true };
  // libpq does without a client certificate whose file is missing. Containers rely on that to hide the default one.
  const hasCert = certFile !== undefined && (engine === 'mysql' || existsSync(certFile));
  const [cert, key] = hasCert ? [read(certFile), read(keyFile)] : [];
  const isTlsOptional = mode === 'allow' || mode === 'prefer';
  const defaultAuthority = isTlsOptional || mode === 'no-verify' ? undefined : defaultFile('root.crt');
  const ca = isSystem ? undefined : read(authority ?? defaultAuthority);
  const tls: ConnectionOptions = {
    ...(ca === undefined ? {} : { ca }),
    ...(cert === undefined ? {} : { cert }),
    ...(key === undefined ? {} : { key }),
    rejectUnauthorized: mode.startsWith('verify') || isSystem || ca !== undefined,
    ...(mode === 'verify-full' ? {} : { checkServerIdentity: () => undefined }),
  };
  return { tls, isTlsOptional };
}

/** The query parameters of a database URL. Names are lowercased, and `-` is replaced with `_`. */
class Options {
  readonly #values = new Map<string, string>();

  constructor(query: string) {
    for (const [name, value] of new URLSearchParams(query)) {
      // SQLAlchemy lists several servers by repeating `host`, where libpq uses commas.
      const earlier = name === 'host' ? this.#values.get(name) : undefined;
      this.#values.set(name.toLowerCase().replaceAll('-', '_'), earlier ? `${earlier},${value}` : value);
    }
    // SQLAlchemy also reads `host=NAME:PORT`.
    const [, host, port] = /^([\w.-]+):(\d+)$/u.exec(this.#values.get('host') ?? '') ?? [];
    if (host !== undefined && port !== undefined) this.#values.set('host', host).set('port', port);
  }

  /** Sets the options that have no value yet. */
  addDefaults(defaults: Readonly<Record<string, string | undefined>>): void {
    for (const [name, value] of Object.entries(defaults))
      if (value && !this.#values.get(name)) this.#values.set(name, value);
  }

  take(...names: string[]): string | undefined {
    const value = names.map((name) => this.#values.get(name)).find(Boolean);
    for (const name of names) this.#values.delete(name);
    return value;
  }

  /**
   * Returns a warning for each option that `take` has not consumed. An unknown TLS option is an error instead, because
   * ignoring it could weaken security.
   */
  warnUnused(fail: (problem: string) => never): string[] {
    const names = [...this.#values.keys()].filter((name) => !IGNORED_OPTIONS.test(name));
    const tlsOption = names.find((name) => /^(?:ssl|tls)/u.test(name));
    if (tlsOption !== undefined)
      fail(`unknown option "${tlsOption}"; TLS has sslmode, sslrootcert, sslcert and sslkey`);
    return names.map((name) => `the option "${name}" of the URL has no effect`);
  }
}

/** Decodes percent escapes like Python's `unquote`, which leaves invalid escapes unchanged. */
function decoded(text: string | undefined): string {
  return (text ?? '').replace(/(?:%[\da-f]{2})+/giu, (bytes) =>
    Buffer.from(bytes.replaceAll('%', ''), 'hex').toString(),
  );
}
