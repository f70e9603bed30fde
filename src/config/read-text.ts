/**
 * Decodes the bytes of a file as the Encoding Standard's "decode" does: as UTF-8, or as UTF-16 if a byte order mark
 * says so. No other encoding is guessed.
 */
import { isUtf8 } from 'node:buffer';
import { readFileSync } from 'node:fs';
import { ConfigError } from '../errors.ts';
import { encoding } from '../util/packages.cjs';

/** @throws ConfigError with the number of the first line that cannot be decoded. */
export function readText(file: string, bytes: Buffer = readFileSync(file)): string {
  const text = decodeText(bytes);
  if (typeof text === 'string') return text;
  throw new ConfigError(`${file}, line ${text.invalidLine}: this is not valid UTF-8; save the file as UTF-8`);
}

/** Returns the decoded string, or the number of the first line that cannot be decoded. */
export function decodeText(bytes: Buffer): string | { readonly invalidLine: number } {
  const text = decodeSecret(bytes);
  // An invalid byte becomes U+FFFD. Valid UTF-8 may contain that character too, so it counts only if the bytes are
  // invalid. A NUL always counts, because it indicates UTF-16 without a byte order mark.
  const at = text.search(isUtf8(bytes) ? /\0/u : /[\0\uFFFD]/u);
  return at === -1 ? text : { invalidLine: text.slice(0, at).split('\n').length };
}

/**
 * Decodes a file with secrets, with `\n` as its line ending. Unlike `decodeText` it rejects nothing, because a comment
 * in another encoding does not make the secret wrong.
 */
export function decodeSecret(bytes: Buffer): string {
  return encoding().legacyHookDecode(bytes).replace(/\r\n?/gu, '\n');
}

/**
 * Converts a PEM file to the form that OpenSSL reads: UTF-8, without indentation, and without the byte order marks that
 * joined files have in the middle. OpenSSL would skip such a certificate without an error. DER is returned unchanged.
 */
export function normalizePem(bytes: Buffer): Buffer {
  const text = decodeSecret(bytes);
  return text.includes('-----BEGIN ') ? Buffer.from(text.replace(/^[^\S\n]+|[^\S\n]+$/gmu, '')) : bytes;
}
