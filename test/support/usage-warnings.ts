/** Finds the warnings about how a program uses celeriac. A correct program, such as an example, causes none. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

const WARNING = /Task .*Further occurrences are not logged|Celery's own headers/u;

export function usageWarnings(log: string): string[] {
  return log.split('\n').filter((line) => WARNING.test(line));
}

/** Returns those in the logs of the last `npm run example -- <name>`. */
export function exampleWarnings(name: string): string[] {
  const folder = join(import.meta.dirname, '../../.cache/example', name);
  const logs = readdirSync(folder).filter((file) => file.endsWith('.log'));
  if (logs.length === 0) throw new Error(`the example ${name} has written no log`);
  return logs.flatMap((file) => usageWarnings(readFileSync(join(folder, file), 'utf8')));
}
