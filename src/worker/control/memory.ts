/**
 * Remote control commands for inspecting memory usage. Counterparts: memsample, memdump, objgraph of
 * celery/worker/control.py, and celery/utils/debug.py, 5.6.3. For `objgraph`, celeriac writes a heap snapshot instead
 * of drawing an object graph.
 */
import { randomUUID } from 'node:crypto';
import { createWriteStream } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { getHeapSnapshot } from 'node:v8';
import type { Logger } from '../../log.ts';
import { command, ANY_KWARGS, type CommandTable } from './command.ts';

/** Maximum number of memory samples to keep. Celery has no limit. */
const MAX_SAMPLES = 1000;

export function memoryCommands(logger: Logger): CommandTable {
  let samples: string[] = [];
  return {
    memsample: command('memsample', [ANY_KWARGS], () => {
      const sample = humanBytes(process.memoryUsage.rss());
      samples = [...samples, sample].slice(-MAX_SAMPLES);
      return sample;
    }),
    memdump: command('memdump', ['samples?', ANY_KWARGS], ({ samples: count }) => {
      const shown = sampleEvenly(samples, typeof count === 'number' ? Math.max(1, Math.trunc(count)) : 10);
      samples = [];
      const lines = shown.map((sample) => `-    > ${sample},\n`);
      const head = shown.length === 0 ? '' : '- rss (sample):\n';
      return `${head}${lines.join('')}- rss (end): ${humanBytes(process.memoryUsage.rss())}.\n`;
    }),
    objgraph: command('objgraph', ['num?', 'max_depth?', 'type?'], async () => {
      const filename = join(tmpdir(), `celeriac-${process.pid}-${randomUUID()}.heapsnapshot`);
      logger.warn(`Writing a heap snapshot to ${filename}; it holds whatever this process has in memory`);
      // Make the file readable only by its owner, because the snapshot contains task arguments and settings.
      await pipeline(getHeapSnapshot(), createWriteStream(filename, { mode: 0o600, flags: 'wx' }));
      return { filename };
    }),
  };
}

/** Formats a size with five significant digits, like Celery's humanbytes. */
function humanBytes(bytes: number): string {
  for (const [unit, size] of [
    ['TB', 2 ** 40],
    ['GB', 2 ** 30],
    ['MB', 2 ** 20],
    ['KB', 2 ** 10],
  ] as const) {
    if (bytes >= size) return `${Number((bytes / size).toPrecision(5))}${unit}`;
  }
  return `${bytes}b`;
}

function sampleEvenly(items: readonly string[], count: number): string[] {
  if (items.length <= count) return [...items];
  const stride = Math.floor(items.length / count);
  return Array.from({ length: count }, (_item, i) => items[i * stride] as string);
}
