#!/usr/bin/env node
/**
 * Usage: npm run bench -- [--quick] [--only A,B] [--rounds N] [--table-only]   (see --help for all options)
 *
 * Installs the packages before it imports the benchmark, so that it works in a fresh checkout.
 */
import '../bootstrap/node-version.mjs';
import { log } from '../bootstrap/log.mjs';
import { ensureNodeModules } from '../bootstrap/node-modules.mjs';

try {
  await ensureNodeModules({ log });
  const { main } = await import('./bench.mjs');
  await main(process.argv.slice(2));
} catch (error) {
  console.error(error.name === 'BootstrapError' ? error.message : error);
  process.exitCode = 1;
}
