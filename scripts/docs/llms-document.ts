/** Makes llms.txt, the entry point for coding assistants, from the manual's index. */
import { posix } from 'node:path';

/** Returns the index with its links relative to the root of the package. */
export function llmsDocument(index: string): string {
  return index.replaceAll(/\]\((.+?)\)/gu, (_link, target: string) => `](${posix.join('docs', target)})`);
}
