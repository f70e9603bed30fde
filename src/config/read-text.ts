/**
 * Reads text files in UTF-8 (with or without a byte order mark) or UTF-16 (with a byte order mark), and normalizes line
 * endings. Other encodings are rejected, never guessed.
 */
import { readFileSync } from 'node:fs';
import { ConfigError } from '../errors.ts';

/** @throws ConfigError with the number of the first line that cannot be decoded. */
export function readText(file: string): string {
  const text = decodeText(readFileSync(file));
  if (typeof text === 'string') return text;
  throw new ConfigError(`${file}, line ${text.invalidLine}: this is not valid UTF-8; save the file as UTF-8`);
}

/** Returns the decoded string, or the number of the first line that cannot be decoded. */
export function decodeText(bytes: Buffer): string | { readonly invalidLine: number } {
  const encoding = encodingOf(bytes);
  let text: string;
  try {
    // TextDecoder strips the byte order mark.
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    return { invalidLine: lineOf(bytes.toString('latin1'), firstInvalidByte(bytes)) };
  }
  // ASCII text saved as UTF-16 without a byte order mark is also valid UTF-8, with a NUL next to every character, so
  // the decoder accepted it. Report text with a NUL as invalid.
  const zero = text.indexOf('\0');
  return zero === -1 ? text.replace(/\r\n?/gu, '\n') : { invalidLine: lineOf(text, zero) };
}

/**
 * Decodes a file with secrets. Unlike `decodeText` it rejects nothing, because a comment in another encoding does not
 * make the secret wrong.
 */
export function decodeSecret(bytes: Buffer): string {
  return new TextDecoder(encodingOf(bytes)).decode(bytes).replace(/\r\n?/gu, '\n');
}

/**
 * Converts a PEM file to the form that OpenSSL reads: UTF-8, without indentation, and without the byte order marks that
 * joined files have in the middle. Other content, such as DER, is returned unchanged.
 */
export function normalizePem(bytes: Buffer): Buffer {
  const text = decodeSecret(bytes);
  return text.includes('-----BEGIN ') ? Buffer.from(text.replace(/^[^\S\n]+|[^\S\n]+$/gmu, '')) : bytes;
}

/** Removes a Markdown code fence that was copied along with the content. */
export function stripCodeFence(text: string): string {
  return /^\s*```\w*\n(.*)\n```\s*$/su.exec(text)?.[1] ?? text;
}

/** Returns the encoding that the byte order mark names, or UTF-8 if there is none. */
export function encodingOf([first, second]: Buffer): 'utf-8' | 'utf-16le' | 'utf-16be' {
  if (first === 0xff && second === 0xfe) return 'utf-16le';
  return first === 0xfe && second === 0xff ? 'utf-16be' : 'utf-8';
}

/**
 * Explains why Node.js could not parse a module or package.json, if the reason is UTF-16, which Windows PowerShell writes.
 *
 * @throws ConfigError if the file is UTF-16.
 */
export function rejectUtf16(file: string): void {
  let bytes: Buffer;
  try {
    bytes = readFileSync(file);
  } catch {
    // The file is unreadable, so its encoding is not the problem. The caller reports its own error.
    return;
  }
  if (encodingOf(bytes) !== 'utf-8' || bytes.subarray(0, 2).includes(0)) {
    throw new ConfigError(`${file} is UTF-16, which Node.js does not read; save the file as UTF-8`);
  }
}

function lineOf(text: string, at: number): number {
  return text.slice(0, at).split('\n').length;
}

/**
 * Returns the offset of the first invalid UTF-8 byte: the first position that changes when the bytes are decoded and
 * encoded again.
 */
function firstInvalidByte(bytes: Buffer): number {
  const again = Buffer.from(bytes.toString('utf8'));
  const at = bytes.findIndex((byte, index) => byte !== again[index]);
  return at === -1 ? bytes.length : at;
}
