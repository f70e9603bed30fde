/** Resolves directives such as `--- @include "broker/lua/fence.lua"` in Lua files. Paths are relative to `src`. */
import { readLua } from './lua-files.ts';

const INCLUDE = /^--- @include "(.+)"\r?$/gmu;

export interface LuaFile {
  readonly file: string;
  readonly text: string;
}

/**
 * Returns the files that make up a script, in dependency order and without duplicates. The script's own file is last.
 */
export function withIncludes(file: string, seen = new Set<string>()): LuaFile[] {
  if (seen.has(file)) return [];
  seen.add(file);
  const text = readLua(file);
  const included = [...text.matchAll(INCLUDE)].flatMap(([, path = '']) => withIncludes(path, seen));
  return [...included, { file, text }];
}
