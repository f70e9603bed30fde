/** The certificate authorities that TLS trusts. Counterpart: Python's ssl.create_default_context and load_verify_locations. */
import { readdir, readFile } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import tls from 'node:tls';

/** Where Debian, Red Hat, SUSE, and Alpine or macOS keep the authorities of the system. */
const SYSTEM_FILES = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
  '/etc/ssl/cert.pem',
];

/** The names that `openssl rehash` gives certificates. OpenSSL reads no other file of a folder. */
const HASHED_NAME = /^[0-9a-f]{8}\.\d+$/u;

const CERTIFICATE = /-----BEGIN (?:TRUSTED )?CERTIFICATE-----[^-]+-----END (?:TRUSTED )?CERTIFICATE-----/gu;

let known: Promise<readonly string[]> | undefined;

/** Those of Node.js and those of the system, as PEM; read once. */
export function knownAuthorities(): Promise<readonly string[]> {
  return (known ??= readKnown());
}

/** Rejects if the folder cannot be read. */
export async function authoritiesIn(folder: string): Promise<string[]> {
  const names = (await readdir(folder)).filter((name) => HASHED_NAME.test(name));
  return Promise.all(names.map((name) => readFirst([join(folder, name)])));
}

async function readKnown(): Promise<readonly string[]> {
  const { SSL_CERT_FILE: file, SSL_CERT_DIR: folders, NODE_EXTRA_CA_CERTS: extra } = process.env;
  // From Node.js 22.15 on; it follows --use-system-ca and its like.
  const { getCACertificates } = tls as { readonly getCACertificates?: () => string[] };
  const texts = await Promise.all([
    readFirst(file ? [file] : SYSTEM_FILES),
    readFirst(extra ? [extra] : []),
    ...(folders?.split(delimiter) ?? []).map((folder) => authoritiesIn(folder).catch(() => [])),
  ]);
  const all = [...(getCACertificates?.() ?? tls.rootCertificates), ...texts.flat()].join('\n').match(CERTIFICATE) ?? [];
  // Most are in both lists, in lines of different lengths.
  return [...new Map(all.map((pem) => [pem.replace(/\s/gu, ''), pem])).values()];
}

/** '' if none can be read: OpenSSL passes over such files too. */
async function readFirst(paths: readonly string[]): Promise<string> {
  for (const path of paths) {
    const text = await readFile(path, 'utf8').catch(() => null);
    if (text !== null) return text;
  }
  return '';
}
