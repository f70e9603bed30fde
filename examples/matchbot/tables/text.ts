/** Decodes a text file in any encoding that Excel, Windows or Numbers uses. */
import { FileError } from './file-error.ts';

/** @param codePage - the encoding of non-Unicode files, such as `windows-1252`, which cannot be detected */
export function decodeText(bytes: Uint8Array, codePage: string | null = null): string {
  const [first, second] = bytes;
  // UTF-16 begins with a byte order mark, or with a letter and a zero.
  if (first === 0xff || second === 0) return new TextDecoder('utf-16le').decode(bytes);
  if (first === 0xfe || first === 0) return new TextDecoder('utf-16be').decode(bytes);
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch {
    if (codePage !== null) return new TextDecoder(codePage).decode(bytes);
    throw new FileError('neither UTF-8 nor UTF-16: save it as "CSV UTF-8", or name its code page');
  }
}
