/** Compression against streams that Python's libraries wrote (test/fixtures/python). */
import zlib, { crc32 } from 'node:zlib';
import { describe, expect, test } from '@jest/globals';
import { DecodeError, EncodeError } from '../../../../src/errors.ts';
import { compress, decompress } from '../../../../src/protocol/compression/compression.ts';
import { readTable } from '../../../support/recorded.ts';

const LIMIT = 10_000_000;

interface Row {
  label: string;
  name: string;
  size: number;
  crc32: number;
  data: string;
}
const rows = readTable<Row>('compression.jsonl');
const bombs = readTable<{ name: string; size: number; data: string }>('bombs.jsonl');
const bytesOf = (row: { data: string }): Buffer => Buffer.from(row.data, 'base64');

describe('decompress', () => {
  test.each(rows)('reads $label as Python wrote it', async (row) => {
    const data = await decompress(bytesOf(row), row.name, LIMIT);
    expect(data.length).toBe(row.size);
    expect(crc32(data)).toBe(row.crc32);
  });

  test.each(rows.filter((row) => row.size > 0))('rejects truncated $label', async (row) => {
    const isIgnorable = row.label.startsWith('bzip2 before garbage') || row.label.startsWith('bzip2 of two');
    const cut = bytesOf(row).subarray(0, isIgnorable ? 40 : -4);
    await expect(async () => decompress(cut, row.name, LIMIT)).rejects.toThrow(DecodeError);
  });

  test.each(['gzip', 'bzip2', 'lzma', 'brotli', 'zstd'])('rejects data that is not %s', async (name) => {
    for (const data of [
      Buffer.alloc(0),
      Buffer.from('no such thing at all'),
      Buffer.alloc(100),
      Buffer.alloc(100, 0xff),
    ]) {
      await expect(async () => decompress(data, name, LIMIT)).rejects.toThrow(DecodeError);
    }
  });

  test.each(bombs)('stops decompressing a $name decompression bomb of $size bytes at the size limit', async (bomb) => {
    const data = bytesOf(bomb);
    await expect(async () => decompress(data, bomb.name, bomb.size - 1)).rejects.toThrow(/more than 3999999 bytes/);
    expect((await decompress(data, bomb.name, bomb.size)).length).toBe(bomb.size);
  });

  test('the decoder still works after a rejected stream, even with concurrent calls', async () => {
    const bomb = bombs.find(({ name }) => name === 'lzma') ?? bombs[0];
    const good = rows.find(({ label }) => label === 'lzma');
    if (bomb === undefined || good === undefined) throw new Error('no such rows');
    const results = await Promise.allSettled(
      [bomb, good, bomb, { data: 'AAAA' }, good].map(async (row) => decompress(bytesOf(row), 'lzma', 100_000)),
    );
    expect(results.map(({ status }) => status)).toEqual(['rejected', 'fulfilled', 'rejected', 'rejected', 'fulfilled']);
  });

  test('a zstd frame that declares a wrong content size is rejected', async () => {
    const frame = bytesOf(rows.find(({ label }) => label === 'zstd') ?? { data: '' });
    const liar = Buffer.from(frame);
    liar[5] = (liar[5] ?? 0) ^ 1;
    await expect(async () => decompress(liar, 'zstd', LIMIT)).rejects.toThrow(DecodeError);
    const huge = Buffer.concat([Buffer.from('28b52ffde0', 'hex'), Buffer.alloc(8, 0xff), Buffer.alloc(20)]);
    await expect(async () => decompress(huge, 'zstd', LIMIT)).rejects.toThrow(/more than/);
  });

  test('a zstd frame without its content size is refused, as kombu does', async () => {
    const [row] = readTable<{ data: string; kombu: unknown }>('zstd-sizeless.jsonl');
    expect(row?.kombu).toEqual({ error: 'ZstdError' });
    await expect(async () => decompress(bytesOf(row ?? { data: '' }), 'zstd', LIMIT)).rejects.toThrow(/declare/);
  });

  test('rejects an unknown compression name and lists the valid names', () => {
    expect(() => decompress(Buffer.alloc(0), 'snappy', 1)).toThrow(
      /unknown compression "snappy" \(known: gzip, zlib, /,
    );
    expect(() => decompress(Buffer.alloc(0), '__proto__', 1)).toThrow(DecodeError);
  });
});

describe('compress', () => {
  test('rejects a compression name that is not a string', () => {
    for (const name of [5, { name: 'gzip' }, ['gzip'], true])
      expect(() => compress('x', name as never)).toThrow(EncodeError);
  });

  test("produces gzip synchronously as a zlib stream, with kombu's content type", () => {
    for (const name of ['gzip', 'zlib', 'application/x-gzip']) {
      const result = compress('héllo', name);
      if (result instanceof Promise) throw new Error('it took its time');
      expect(result.contentType).toBe('application/x-gzip');
      expect(zlib.inflateSync(result.data).toString()).toBe('héllo');
      expect(decompress(result.data, result.contentType, 100)).toEqual(Buffer.from('héllo'));
    }
  });

  test.each(['brotli', 'zstd', 'zstandard', 'application/zstd'])('round-trips data with %s', async (name) => {
    const data = Buffer.from('abc'.repeat(10_000));
    const packed = await compress(data, name);
    expect(packed.data.length).toBeLessThan(1000);
    expect(await decompress(packed.data, packed.contentType, LIMIT)).toEqual(data);
  });

  test('rejects the read-only formats bzip2 and lzma, and suggests alternatives', () => {
    for (const name of ['bzip2', 'bzip', 'lzma', 'xz', 'application/x-bz2']) {
      expect(() => compress('x', name)).toThrow(EncodeError);
      expect(() => compress('x', name)).toThrow(/use gzip, brotli or zstd/);
    }
    expect(() => compress('x', 'snappy')).toThrow(EncodeError);
  });
});
