/*
 * Installs an example's npm packages. An example without a package.json needs only celeriac, which Node.js resolves to
 * this checkout by its package name.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { ensureNodeModules } from '../bootstrap/node-modules.mjs';
import { inRoot } from '../bootstrap/paths.mjs';

/** @param {string} name @param {import('../bootstrap/log.mjs').Log} log */
export async function installExample(name, log) {
  const folder = inRoot('examples', name);
  if (existsSync(join(folder, 'package.json'))) await ensureNodeModules({ log, folder });
}
