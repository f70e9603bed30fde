/**
 * Implements `app.setupSecurity()`, which loads the key and certificates for message signing. Counterpart:
 * celery/security/__init__.py, 5.7.0.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { Config } from '../config/config.ts';
import { normalizePem } from '../config/read-text.ts';
import { ConfigError } from '../errors.ts';
import { addSerializer } from '../protocol/serializers/own-serializers.ts';
import { signingSerializer } from '../protocol/serializers/signed.ts';
import { globToRegExp } from '../util/values/glob.ts';

/** Options for message signing. Omitted options default to the `security_*` settings. */
export interface SecurityOptions {
  /** Path of the private RSA key, in PEM format. */
  readonly key?: string;
  /** The password of the private key, if the key is encrypted. */
  readonly keyPassword?: string;
  /** Path of the key's certificate, in PEM format. */
  readonly cert?: string;
  /** Directory or glob (such as `/etc/ssl/celery/*.pem`) with the certificates of all trusted senders. */
  readonly store?: string;
  /** Hash algorithm for signatures. @defaultValue `security_digest`, which defaults to sha256 */
  readonly digest?: string;
  /** Serializer for the payload that is signed. @defaultValue 'json' */
  readonly serializer?: string;
}

/** Creates and registers the `auth` serializer. @throws ConfigError */
export function setupSecurity(config: Config, options: SecurityOptions): void {
  const { taskSerializer, acceptContent } = config;
  if (taskSerializer !== 'auth' || acceptContent.length !== 1 || acceptContent[0] !== 'auth')
    throw new ConfigError("signed messages need the settings task_serializer = 'auth' and accept_content = ['auth']");
  const key = options.key ?? config.securityKey;
  const cert = options.cert ?? config.securityCertificate;
  const store = options.store ?? config.securityCertStore;
  if (key === null || cert === null || store === null)
    throw new ConfigError('signed messages need security_key, security_certificate and security_cert_store');
  const passphrase = options.keyPassword ?? config.securityKeyPassword;
  const serializer = signingSerializer({
    key: read(key, 'security_key', (pem) =>
      createPrivateKey({ key: pem, ...(passphrase === null ? {} : { passphrase }) }),
    ),
    certificate: read(cert, 'security_certificate', (pem) => new X509Certificate(pem)),
    certificates: filesOf(store).map((file) => read(file, 'security_cert_store', (pem) => new X509Certificate(pem))),
    digest: options.digest ?? config.securityDigest,
    serializer: options.serializer ?? 'json',
  });
  addSerializer('auth', serializer);
}

function read<Value>(file: string, setting: string, parse: (pem: Buffer) => Value): Value {
  try {
    return parse(normalizePem(readFileSync(file)));
  } catch (cause) {
    throw new ConfigError(`${setting}: ${file} cannot be used: ${(cause as Error).message}`, { cause });
  }
}

function filesOf(store: string): string[] {
  const isFolder = statSync(store, { throwIfNoEntry: false })?.isDirectory() === true;
  const folder = isFolder ? store : dirname(store);
  const pattern = globToRegExp(isFolder ? '*' : basename(store));
  const names = statSync(folder, { throwIfNoEntry: false })?.isDirectory() === true ? readdirSync(folder) : [];
  // Skip hidden files, as a shell's `*` does.
  const files = names.filter((name) => !name.startsWith('.') && pattern.test(name)).map((name) => join(folder, name));
  if (files.length === 0) throw new ConfigError(`security_cert_store: ${store} has no certificates`);
  return files.sort();
}
