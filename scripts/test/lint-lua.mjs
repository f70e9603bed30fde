/*
 * Runs luacheck on each `.lua` file of src together with its includes, as Redis receives it. This catches a file that
 * uses a local which it neither declares nor includes. Also rejects a file of the core that includes one of a feature.
 *
 * Usage: node scripts/test/lint-lua.mjs
 * Exit codes: 0 no warnings, 1 warnings, 77 luacheck is missing (1 in CI)
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { withIncludes } from '../../src/redis/scripting/lua-includes.ts';
import { log, reasonOf } from '../bootstrap/log.mjs';
import { findLuacheck } from '../bootstrap/luacheck.mjs';
import { inRoot } from '../bootstrap/paths.mjs';
import { CommandError, run } from '../bootstrap/run.mjs';
import { luaFiles } from '../build/lua.mjs';

/** @typedef {ReturnType<typeof withIncludes>} Parts */

/** The codes of unused variables and values. */
const UNUSED = /^\(W[23]/u;
const ABOVE_CORE = /^(features|operations|manager)\//u;

const files = luaFiles(inRoot('src'));
const scripts = files.map((file) => withIncludes(file));

for (const [i, file] of files.entries()) {
  const included = scripts[i].find((part) => ABOVE_CORE.test(part.file));
  if (ABOVE_CORE.test(file) || included === undefined) continue;
  console.error(`src/${file}: the core must not include ${included.file}`);
  process.exitCode = 1;
}

const luacheck = await findLuacheck(log).catch((error) => {
  console.error(`luacheck is missing (${reasonOf(error)}). Install it, for example with \`brew install luacheck\`.`);
  process.exit(process.exitCode ?? (process.env.CI ? 1 : 77));
});

/** @type {Map<string, { file: string, message: string, count: number }>} */
const warnings = new Map();
for (const [, script, line, column, message] of (await check(scripts)).matchAll(/^(\d+)\.lua:(\d+):(\d+): (.*)$/gmu)) {
  const source = sourceOf(scripts[Number(script)], Number(line));
  const text = `src/${source.file}:${source.line}:${column}: ${message.replace(/ on line \d+/u, '')}`;
  warnings.set(text, { file: source.file, message, count: (warnings.get(text)?.count ?? 0) + 1 });
}
for (const [text, { file, message, count }] of warnings) {
  // A function of a shared file is unused only if no script uses it.
  const users = scripts.filter((parts) => parts.some((part) => part.file === file)).length;
  if (UNUSED.test(message) && count < users) continue;
  console.error(text);
  process.exitCode = 1;
}

/** @param {Parts[]} scripts @returns {Promise<string>} luacheck's report, in which script 0 is `0.lua` */
async function check(scripts) {
  const cwd = mkdtempSync(join(tmpdir(), 'celeriac-lua-'));
  try {
    scripts.forEach((parts, i) => writeFileSync(join(cwd, `${i}.lua`), parts.map(({ text }) => text).join('')));
    const args = [
      '--config',
      inRoot('.luacheckrc'),
      '--formatter',
      'plain',
      '--codes',
      ...scripts.map((_, i) => `${i}.lua`),
    ];
    return (await run(luacheck.command, [...luacheck.args, ...args], { cwd, env: luacheck.env })).stdout;
  } catch (error) {
    // luacheck fails when it has warnings.
    if (error instanceof CommandError && /^\d+\.lua:\d+:\d+: /mu.test(error.stdout)) return error.stdout;
    throw error;
  } finally {
    rmSync(cwd, { recursive: true, force: true });
  }
}

/** The file and line that a line of the joined script came from. @param {Parts} parts @param {number} line */
function sourceOf([{ file, text }, ...rest], line) {
  const lines = text.split('\n').length - 1;
  return line <= lines || rest.length === 0 ? { file, line } : sourceOf(rest, line - lines);
}
