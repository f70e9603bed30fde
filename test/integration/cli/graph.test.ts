/** Reading a signature from stdin, in the encodings that editors save. */
import { expect, test } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';

const main = join(import.meta.dirname, '..', '..', '..', 'dist', 'cli', 'main.js');

test.each([
  ['UTF-8 with a byte order mark', Buffer.from('\uFEFF{"task": "tasks.grüßen"}\r\n')],
  ['UTF-16', Buffer.from('\uFEFF{"task": "tasks.grüßen"}', 'utf16le')],
])('graph canvas reads input encoded as %s', (_encoding, input) => {
  const { status, stdout } = spawnSync(process.execPath, [main, 'graph', 'canvas'], { input, encoding: 'utf8' });
  expect([status, stdout]).toEqual([0, expect.stringContaining('tasks.grüßen')]);
});
