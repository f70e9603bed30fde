/**
 * Reads the `.lua` files of the source tree. The build replaces this module with one that contains their text
 * (scripts/build/lua.mjs), so the package reads no file at run time and users can bundle it.
 */
import { readFileSync } from 'node:fs';

/** @param file - path below `src` */
export function readLua(file: string): string {
  return readFileSync(new URL(`../../${file}`, import.meta.url), 'utf8');
}
