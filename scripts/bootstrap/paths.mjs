/*
 * Paths of the checkout and its cache. The scripts install nothing outside these two, except apt packages with
 * `--install-redis` or in CI.
 */
import { fileURLToPath } from 'node:url';
import { join, resolve } from 'node:path';

export const root = fileURLToPath(new URL('../../', import.meta.url));

/** CELERIAC_CACHE_DIR overrides the location, for read-only checkouts and for tests of the bootstrap. */
export const cacheDir = process.env.CELERIAC_CACHE_DIR ? resolve(process.env.CELERIAC_CACHE_DIR) : join(root, '.cache');

/** @param {...string} parts */
export const inRoot = (...parts) => join(root, ...parts);
/** @param {...string} parts */
export const inCache = (...parts) => join(cacheDir, ...parts);

/** The native compiler. The package `typescript` stays at version 6, for its API. */
export const TSC = inRoot('node_modules', 'typescript-7', 'bin', 'tsc');
