/** UTF-8 and base64 decoding that rejects or skips the same invalid input as Python's codecs. */
import { isAscii, isUtf8 } from 'node:buffer';
import { DecodeError } from '../../errors.ts';

/** Wraps a Uint8Array in a Buffer without copying. */
export function toBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/**
 * Decodes UTF-8 strictly, like Python's `bytes.decode()`.
 *
 * @throws DecodeError if the bytes are not valid UTF-8, which includes encoded lone surrogates
 */
export function decodeUtf8(bytes: Uint8Array): string {
  // Python's JSON is ASCII, which can be copied without a second scan.
  if (isAscii(bytes)) return toBuffer(bytes).toString('latin1');
  if (!isUtf8(bytes)) throw new DecodeError('the bytes are not valid UTF-8');
  return toBuffer(bytes).toString('utf8');
}

/**
 * Decodes base64 like Python's `base64.b64decode`. Characters outside the base64 alphabet are skipped, and anything
 * after the padding is ignored.
 * @throws DecodeError if the padding is missing
 */
export function decodeBase64(text: string): Buffer {
  const known = text.replace(/[^A-Za-z0-9+/=]+/g, '');
  if (known.length % 4 === 0 && /^[^=]*={0,2}$/.test(known)) return Buffer.from(known, 'base64');
  let digits = '';
  let padding = 0;
  for (const character of known) {
    if (character === '=') {
      const position = digits.length % 4;
      padding += 1;
      if (position >= 2 && position + padding >= 4) return Buffer.from(digits, 'base64');
    } else {
      digits += character;
      padding = 0; // Python ignores a lone = inside a group of four
    }
  }
  if (digits.length % 4 !== 0) throw new DecodeError('base64 text is cut short');
  return Buffer.from(digits, 'base64');
}
