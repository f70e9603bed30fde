/**
 * Reads `.lua` files from the source tree. The build replaces this module with one that embeds their content
 * (scripts/build/lua.mjs), so the published package reads no files at runtime and can be bundled.
 */
import { readFileSync } from 'node:fs';

/**
 * Returns the content of a Lua file.
 * @param file - path relative to `src`
 */
export function readLua(file: string): string {
  return readFileSync(new URL(`../../${file}`, import.meta.url), 'utf8');
}
