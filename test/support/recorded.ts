/** Reads recorded Python behavior, one JSON object per line, from the golden recordings and test/fixtures/python. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

const testFolder = join(import.meta.dirname, '..');

function readLines<T>(...path: string[]): T[] {
  const text = readFileSync(join(testFolder, ...path), 'utf8');
  return text
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line) as T);
}

/** Reads a file in test/golden/recordings. */
export const readGolden = <T>(name: string): T[] => readLines<T>('golden', 'recordings', name);

/** Reads a file in test/fixtures/python. make.py in that folder generates these files. */
export const readTable = <T>(name: string): T[] => readLines<T>('fixtures', 'python', name);
