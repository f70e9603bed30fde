/*
 * Writes a shell script that runs a binary with its library path set, so that the binary can be put on the PATH under
 * any name.
 */
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** Redis 7 refuses to start in a locale that the machine doesn't have. */
const LOCALE = ['export LC_ALL=C'];

const quoted = (/** @type {string} */ text) => `'${text.replaceAll("'", `'\\''`)}'`;

/**
 * @param {string} folder
 * @param {string} name
 * @param {{ binary: string, libraryPath?: string | undefined, before?: readonly string[] }} program
 *   `before`: shell commands that prepare the environment
 */
export function writeLauncher(folder, name, { binary, libraryPath, before = LOCALE }) {
  mkdirSync(folder, { recursive: true });
  const lines = [
    '#!/bin/sh',
    ...before,
    ...(libraryPath === undefined ? [] : [`export LD_LIBRARY_PATH=${quoted(libraryPath)}`]),
    // With exec, the program keeps the launcher's pid, so signals reach it directly.
    `exec ${quoted(binary)} "$@"`,
    '',
  ];
  const draft = join(folder, `${name}.${process.pid}`);
  writeFileSync(draft, lines.join('\n'), { mode: 0o755 });
  renameSync(draft, join(folder, name));
}
