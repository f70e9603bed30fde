/* A bundler plugin that replaces src/redis/scripting/lua-files.ts, which reads the `.lua` files, with a module that contains them. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * @param {string} src
 * @returns {string[]} paths below `src`, with forward slashes
 */
export function luaFiles(src) {
  return readdirSync(src, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.lua'))
    .map((file) => file.replaceAll('\\', '/'))
    .sort();
}

/**
 * @param {string} src
 * @returns {import('rolldown').Plugin}
 */
export function embedLua(src) {
  const reader = join(src, 'redis', 'scripting', 'lua-files.ts');
  return {
    name: 'embed-lua',
    load(id) {
      if (id !== reader) return null;
      const texts = luaFiles(src).map((file) => [file, readFileSync(join(src, file), 'utf8')]);
      return `const files = ${JSON.stringify(Object.fromEntries(texts), null, 2)};
export function readLua(file) {
  return files[file];
}`;
    },
  };
}
