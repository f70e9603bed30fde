#!/usr/bin/env node
/*
 * The `celeriac` command. It is not part of the build, because npm links a command only if its file exists, and npm 12
 * installs a folder without building it.
 */
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

// The query is passed on, so that a program that imports this file under a new URL runs the command again.
const main = new URL(`../dist/cli/main.js${new URL(import.meta.url).search}`, import.meta.url);
// Bun and Deno report the version of Node.js that they imitate.
const isNode = !('bun' in process.versions || 'deno' in process.versions);
if (isNode && Number.parseInt(process.versions.node, 10) < 26) {
  process.stderr.write(`Error: celeriac needs Node.js 26 or later, and this is ${process.versions.node}.\n`);
  process.exitCode = 1;
} else if (existsSync(main)) await import(main.href);
else {
  const folder = fileURLToPath(new URL('..', import.meta.url)).replace(/(?<=.)[/\\]$/u, '');
  const quoted = /^[\w/.@-]+$/u.test(folder) ? folder : `'${folder.replaceAll("'", "'\\''")}'`;
  const advice = existsSync(new URL('../scripts/build', import.meta.url))
    ? `Build it with: npm --prefix ${quoted} run build`
    : 'It was packed without its scripts. Run "npm pack" in a clone, and install that tarball.';
  process.stderr.write(`Error: celeriac is not built. ${advice}\n`);
  process.exitCode = 1;
}
