/*
 * luacheck, the linter of the Lua scripts: from PATH, or from Debian's packages.
 */
import { existsSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { programFromDebian } from './debian.mjs';
import { which } from './run.mjs';

/**
 * @param {import('./log.mjs').Log} log
 * @returns {Promise<{ command: string, args: string[], env: NodeJS.ProcessEnv }>}
 * @throws {Error} if it is not on PATH and the package cannot be fetched
 */
export async function findLuacheck(log) {
  const installed = which('luacheck');
  if (installed) return { command: installed, args: [], env: process.env };
  const { binary, libraryPath = '' } = await programFromDebian({ program: 'luacheck', packages: ['lua-check'], log });
  const usr = join(dirname(binary), '..');
  // Packages that the machine has already are not unpacked, so `;;` keeps Lua's own search paths.
  const interpreter = join(usr, 'bin', 'lua5.1');
  const modules = join(usr, 'share', 'lua', '5.1');
  const libraries = existsSync(join(usr, 'lib')) ? readdirSync(join(usr, 'lib')) : [];
  return {
    command: existsSync(interpreter) ? interpreter : 'lua5.1',
    args: [binary],
    env: {
      ...process.env,
      LD_LIBRARY_PATH: libraryPath,
      LUA_PATH: `${modules}/?.lua;${modules}/?/init.lua;;`,
      LUA_CPATH: `${libraries.map((folder) => join(usr, 'lib', folder, 'lua', '5.1', '?.so')).join(';')};;`,
    },
  };
}
