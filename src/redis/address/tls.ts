/**
 * Parses Celery's TLS options: the `ssl_*` keys of `broker_use_ssl`, `redis_backend_use_ssl` and rediss:// URLs.
 * Counterpart: redis-py's SSLConnection.
 *
 * Differs from Celery: if `ssl_cert_reqs` is missing, the certificate is always verified. This includes the result
 * backend, which Celery refuses to start in that case. Also, if the hostname check is disabled, only the configured CAs
 * are trusted, because anyone can get a certificate from a public CA.
 */

import { readFile } from 'node:fs/promises';
import { createSecureContext, type ConnectionOptions, type SecureContext, type SecureVersion } from 'node:tls';
import { normalizePem } from '../../config/read-text.ts';
import { ConfigError } from '../../errors.ts';
import { nearestName } from '../../util/values/nearest.ts';
import { authoritiesIn, knownAuthorities } from './authorities.ts';

export interface TlsSettings {
  /** True if the server's certificate must be signed by a trusted CA. */
  readonly verify: boolean;
  readonly checkHostname: boolean;
  readonly caFile: string | null;
  readonly caFolder: string | null;
  readonly caData: string | null;
  readonly certFile: string | null;
  readonly keyFile: string | null;
  readonly keyPassword: string | null;
  readonly ciphers: string | null;
  readonly minVersion: SecureVersion | null;
}

export const SSL_KEYS = [
  'ssl_cert_reqs',
  'ssl_ca_certs',
  'ssl_ca_path',
  'ssl_ca_data',
  'ssl_certfile',
  'ssl_keyfile',
  'ssl_password',
  'ssl_check_hostname',
  'ssl_ciphers',
  'ssl_min_version',
] as const;

type SslKey = (typeof SSL_KEYS)[number];

/**
 * Accepted values of `ssl_cert_reqs`: the names used in URLs, and the numeric values of Python's `ssl` constants, which
 * appear in JSON settings files.
 */
const CERT_REQS: Readonly<Record<string, 'none' | 'optional' | 'required'>> = {
  cert_none: 'none',
  none: 'none',
  '0': 'none',
  cert_optional: 'optional',
  optional: 'optional',
  '1': 'optional',
  cert_required: 'required',
  required: 'required',
  '2': 'required',
};

const MIN_VERSIONS: Readonly<Record<string, SecureVersion>> = {
  'tlsv1.2': 'TLSv1.2',
  tlsv1_2: 'TLSv1.2',
  'tlsv1.3': 'TLSv1.3',
  tlsv1_3: 'TLSv1.3',
};

/**
 * Parses an object of `ssl_*` options. An additional `ssl: true` is ignored. `source` is the setting's name for error
 * messages.
 *
 * @throws ConfigError if a key or value is unknown.
 */
export function parseTls(options: Readonly<Record<string, unknown>>, source: string, warnings: string[]): TlsSettings {
  for (const key of Object.keys(options)) {
    if (key === 'ssl' || (SSL_KEYS as readonly string[]).includes(key)) continue;
    const nearest = nearestName(key, SSL_KEYS);
    throw new ConfigError(
      `${source}: unknown TLS option "${key}"${nearest ? `, did you mean "${nearest}"?` : ` (known: ${SSL_KEYS.join(', ')})`}`,
    );
  }
  const text = (key: SslKey): string | null => {
    const value = options[key];
    if (value === undefined || value === null || value === '') return null;
    if (typeof value !== 'string') throw new ConfigError(`${source}: ${key} must be a string, not ${typeof value}`);
    return value;
  };

  const given = options.ssl_cert_reqs ?? 'required';
  const requirement = CERT_REQS[asText(given)];
  if (!requirement) {
    throw new ConfigError(
      `${source}: ssl_cert_reqs must be CERT_REQUIRED, CERT_OPTIONAL or CERT_NONE (or required, optional, none)`,
    );
  }
  if (requirement === 'none') {
    warnings.push(
      `${source}: ssl_cert_reqs=CERT_NONE: the server's identity is not checked, so a man in the middle can read and change all traffic.`,
    );
  }

  const minimum = text('ssl_min_version');
  const minVersion = minimum === null ? null : (MIN_VERSIONS[minimum.toLowerCase()] ?? null);
  if (minimum !== null && minVersion === null) {
    throw new ConfigError(`${source}: ssl_min_version must be TLSv1.2 or TLSv1.3, not "${minimum}"`);
  }
  const hostname = options.ssl_check_hostname ?? true;

  return {
    // `optional` verifies the certificate too. In Python, a TLS client treats CERT_OPTIONAL like CERT_REQUIRED, because
    // a server always presents a certificate.
    verify: requirement !== 'none',
    checkHostname: requirement !== 'none' && asText(hostname) !== 'false',
    caFile: text('ssl_ca_certs'),
    caFolder: text('ssl_ca_path'),
    caData: text('ssl_ca_data'),
    certFile: text('ssl_certfile'),
    keyFile: text('ssl_keyfile'),
    keyPassword: text('ssl_password'),
    ciphers: text('ssl_ciphers'),
    minVersion,
  };
}

/**
 * Caches the latest secure context for each set of TLS settings, along with the certificates and key it was built from.
 * Building a context with all system CAs takes tens of milliseconds.
 */
const contexts = new Map<string, { readonly material: string; readonly context: SecureContext }>();

/**
 * Returns the options for `tls.connect`. The configured files are reread for each connection, so that renewed
 * certificates are picked up.
 *
 * @throws ConfigError if a file cannot be read or used.
 */
export async function tlsOptions(tls: TlsSettings): Promise<ConnectionOptions> {
  const text = (path: string): Promise<string> => readFile(path).then((bytes) => normalizePem(bytes).toString());
  const [inFile, inFolder, cert, ownKey] = await Promise.all([
    readGiven(tls.caFile, 'ssl_ca_certs', text),
    readGiven(tls.caFolder, 'ssl_ca_path', authoritiesIn),
    readGiven(tls.certFile, 'ssl_certfile', text),
    readGiven(tls.keyFile, 'ssl_keyfile', text),
  ]);
  const given = [inFile, inFolder, tls.caData ?? undefined].filter((each) => each !== undefined);
  const [name, material] = [JSON.stringify(tls), JSON.stringify([given, cert, ownKey])];
  const trustsKnown = tls.verify && (tls.checkHostname || given.length === 0);
  const ca = [...given.flat(), ...(trustsKnown ? await knownAuthorities() : [])];
  let made = contexts.get(name);
  if (made?.material !== material) {
    made = { material, context: contextOf(tls, ca, cert, ownKey ?? cert) };
    contexts.set(name, made);
  }
  return {
    secureContext: made.context,
    rejectUnauthorized: tls.verify,
    ...(tls.checkHostname ? {} : { checkServerIdentity: () => undefined }),
  };
}

function contextOf(tls: TlsSettings, ca: string[], cert: string | undefined, key: string | undefined): SecureContext {
  try {
    return createSecureContext({
      ca,
      cert,
      key,
      passphrase: tls.keyPassword ?? undefined,
      ciphers: tls.ciphers ?? undefined,
      minVersion: tls.minVersion ?? undefined,
    });
  } catch (cause) {
    throw new ConfigError(
      `cannot use ssl_certfile, ssl_keyfile, ssl_password or ssl_ciphers (without ssl_keyfile, the key must be in ssl_certfile): ${(cause as Error).message}`,
      { cause },
    );
  }
}

/** Converts a string, number or boolean setting to a lowercase string. Returns '' for any other type. */
function asText(value: unknown): string {
  return typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean'
    ? String(value).toLowerCase()
    : '';
}

async function readGiven<T>(
  path: string | null,
  option: SslKey,
  read: (path: string) => Promise<T>,
): Promise<T | undefined> {
  try {
    return path === null ? undefined : await read(path);
  } catch (error) {
    throw new ConfigError(`cannot read ${option} "${path}"`, { cause: error });
  }
}
