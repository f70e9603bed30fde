/**
 * Loads the certificate authorities (CAs) that TLS connections trust. Counterpart: Python's ssl.create_default_context
 * and load_verify_locations.
 */
import { readdir, readFile } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import tls from 'node:tls';
import { normalizePem } from '../../config/read-text.ts';

/** Paths of the system CA bundle on Debian, Red Hat, SUSE, and Alpine or macOS. */
const SYSTEM_FILES = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
  '/etc/ssl/cert.pem',
];

/** Matches the file names that `openssl rehash` creates. OpenSSL ignores all other files in a CA directory. */
const HASHED_NAME = /^[0-9a-f]{8}\.\d+$/u;

const CERTIFICATE = /-----BEGIN (?:TRUSTED )?CERTIFICATE-----[^-]+-----END (?:TRUSTED )?CERTIFICATE-----/gu;

let known: Promise<readonly string[]> | undefined;

/** Returns the CA certificates of Node.js and of the system, in PEM format. They are read only once. */
export function knownAuthorities(): Promise<readonly string[]> {
  return (known ??= readKnown());
}

/** Reads the CA certificates in a directory. Rejects if the directory cannot be read. */
export async function authoritiesIn(folder: string): Promise<string[]> {
  const names = (await readdir(folder)).filter((name) => HASHED_NAME.test(name));
  return Promise.all(names.map((name) => readFirst([join(folder, name)])));
}

async function readKnown(): Promise<readonly string[]> {
  const { SSL_CERT_FILE: file, SSL_CERT_DIR: folders, NODE_EXTRA_CA_CERTS: extra } = process.env;
  const texts = await Promise.all([
    readFirst(file ? [file] : SYSTEM_FILES),
    readFirst(extra ? [extra] : []),
    ...(folders?.split(delimiter) ?? []).map((folder) => authoritiesIn(folder).catch(() => [])),
  ]);
  // Unlike `tls.rootCertificates`, this includes the certificates that flags such as --use-system-ca enable.
  const all = [...tls.getCACertificates(), ...texts.flat()].join('\n').match(CERTIFICATE) ?? [];
  // Remove duplicates, ignoring whitespace. Most certificates are in both the Node.js and the system list, with
  // different line lengths.
  return [...new Map(all.map((pem) => [pem.replace(/\s/gu, ''), pem])).values()];
}

/**
 * Returns the content of the first readable file, or '' if none is readable. OpenSSL also ignores unreadable CA files.
 */
async function readFirst(paths: readonly string[]): Promise<string> {
  for (const path of paths) {
    const bytes = await readFile(path).catch(() => null);
    if (bytes !== null) return normalizePem(bytes).toString();
  }
  return '';
}
