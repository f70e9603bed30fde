/** Reads the file of starts that the tasks of fixtures/apps/ordered.mjs write. */
import { existsSync, readFileSync } from 'node:fs';

/** Returns the versions of each document in the order of their starts. Consecutive starts of one version count once. */
export function startsByDocument(file: string): Record<string, number[]> {
  const starts: Record<string, number[]> = {};
  // The last element is empty, or a line that is still being written.
  for (const line of existsSync(file) ? readFileSync(file, 'utf8').split('\n').slice(0, -1) : []) {
    const [doc = '', version] = line.split(' ');
    const versions = (starts[doc] ??= []);
    if (versions.at(-1) !== Number(version)) versions.push(Number(version));
  }
  return starts;
}

export function upTo(count: number): number[] {
  return Array.from({ length: count }, (_, i) => i);
}
