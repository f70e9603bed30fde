/** Logging to a reader that is slow or stalled. */
import { describe, expect, test } from '@jest/globals';
import { Writable } from 'node:stream';
import { createLogger } from '../../../src/log.ts';
import { BoundedStderr } from '../../../src/log/bounded-stderr.ts';

/** A pipe that the test reads: one line at a time, or everything from some point on. */
class Reader extends Writable {
  readonly lines: string[] = [];
  #next: (() => void) | undefined;
  #isFast = false;

  constructor() {
    super({ decodeStrings: false });
  }

  override _write(line: string, _encoding: BufferEncoding, done: () => void): void {
    this.lines.push(line);
    if (this.#isFast) done();
    else this.#next = done;
  }

  read(): void {
    this.#next?.();
  }

  readAll(): void {
    this.#isFast = true;
    this.read();
  }
}

describe('log output', () => {
  test('is fully flushed by close(), even to a slow reader', async () => {
    const reader = new Reader();
    const logger = createLogger({ level: 'info', format: '%(message)s', stream: reader });
    for (let i = 0; i < 1000; i += 1) logger.info(`line ${i}`);
    let isClosed = false;
    const closed = logger.close().then(() => (isClosed = true));
    for (let i = 0; i < 999; i += 1) {
      reader.read();
      await new Promise(setImmediate);
    }
    expect(isClosed).toBe(false);
    reader.read();
    await closed;
    expect(reader.lines).toHaveLength(1000);
    expect(reader.lines.at(-1)).toBe('line 999\n');
  });

  test('to a stalled reader uses bounded memory, and dropped lines are counted', async () => {
    const reader = new Reader();
    const logger = createLogger({ level: 'info', format: '%(message)s', stream: reader });
    const line = 'x'.repeat(1023);
    for (let i = 0; i < 10_000; i += 1) logger.info(line);
    reader.readAll();
    await new Promise(setImmediate);
    logger.info('after it');
    await logger.close();
    const kept = reader.lines.filter((each) => each.startsWith('x')).length;
    expect(kept).toBe(8 * 1024);
    expect(reader.lines.slice(-2)).toEqual([
      `${10_000 - kept} log lines were dropped because the log reader stalled\n`,
      'after it\n',
    ]);
  });
});

test('finish() resolves after its timeout if the reader is stalled', async () => {
  const output = new BoundedStderr(new Reader());
  output.write('never taken');
  await expect(output.finish(10)).resolves.toBeUndefined();
});

test('lines are written synchronously if the reader keeps up', () => {
  const reader = new Reader();
  reader.readAll();
  const output = new BoundedStderr(reader);
  for (const line of ['a', 'b', 'c']) output.write(line);
  expect(reader.lines).toEqual(['a', 'b', 'c']);
});
