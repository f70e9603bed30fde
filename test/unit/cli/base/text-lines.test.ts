import { expect, test } from '@jest/globals';
import { Readable } from 'node:stream';
import { textLines } from '../../../../src/cli/base/text-lines.ts';

/** Reads in chunks of three bytes, which end within characters. */
async function linesOf(bytes: Buffer): Promise<(string | null)[]> {
  const chunks = Array.from({ length: Math.ceil(bytes.length / 3) }, (_, at) => bytes.subarray(at * 3, at * 3 + 3));
  const lines: (string | null)[] = [];
  for await (const line of textLines(Readable.from(chunks), 'jobs.jsonl')) lines.push(line);
  return lines;
}

const TEXT = '\uFEFFgrüße\r\n\u2028🌱';

test.each([
  ['UTF-8', Buffer.from(TEXT)],
  ['UTF-16, little-endian', Buffer.from(TEXT, 'utf16le')],
  ['UTF-16, big-endian', Buffer.from(TEXT, 'utf16le').swap16()],
])('lines in %s with a byte order mark are read', async (_encoding, bytes) => {
  expect(await linesOf(bytes)).toEqual(['grüße', '\u2028🌱']);
});

test('an invalid UTF-8 line is returned as null, and the other lines are still read', async () => {
  expect(await linesOf(Buffer.from('a\ngrüße\nb\n', 'latin1'))).toEqual(['a', null, 'b']);
});

test('a line of UTF-16 without a byte order mark is returned as null', async () => {
  expect(await linesOf(Buffer.from('{}', 'utf16le'))).toEqual([null]);
});

test('a replacement character in valid UTF-8 is text like any other', async () => {
  expect(await linesOf(Buffer.from('a\uFFFD'))).toEqual(['a\uFFFD']);
});
