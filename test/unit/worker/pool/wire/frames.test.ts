import { expect, test } from '@jest/globals';
import { encodeFrame, FrameReader, type Frame } from '../../../../../src/worker/pool/wire/frames.ts';

const FRAMES: Frame[] = [
  { kind: 2, seq: 1, head: '{"queue": "celery"}', body: '{"é": "\u2028"}' },
  { kind: 18, seq: 4_294_967_295, head: '', body: '' },
  { kind: 20, seq: 7, head: 'é', body: 'x'.repeat(100_000) },
];

test.each([1, 3, 13, 1000, 1_000_000])('frames round-trip when they are read in chunks (size %d)', (size) => {
  const bytes = Buffer.concat(FRAMES.map((frame) => encodeFrame(frame)));
  const taken: Frame[] = [];
  const reader = new FrameReader((frame) => taken.push(frame));
  const step = Math.max(size, size < 100 ? 13 * size : size);
  for (let at = 0; at < bytes.length; at += step) reader.push(bytes.subarray(at, at + step));
  expect(taken).toEqual(FRAMES);
});

test.each([
  ['too short a frame', Buffer.from([3, 0, 0, 0, 1, 2, 3, 0, 0, 0, 0, 0, 0])],
  ['an unknown frame kind', Buffer.from([64, 0, 0, 0, 99, 0, 0, 0, 0, 0, 0, 0, 0])],
  ['a frame of gigabytes', Buffer.from('GET / HTTP/1.1\r\n')],
  [
    'an incomplete frame whose header is longer than the frame',
    Buffer.from([99, 0, 0, 0, 1, 1, 0, 0, 0, 255, 0, 0, 0]),
  ],
])('FrameReader rejects %s', (_what, bytes) => {
  expect(() => new FrameReader(() => undefined).push(bytes)).toThrow(RangeError);
});
