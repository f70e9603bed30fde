import { readFileSync } from 'node:fs';
import { ConfigError } from '../../errors.ts';

/**
 * Returns celeriac's version.
 *
 * @throws ConfigError if celeriac was bundled. A worker calls this first, so a bundled one fails
 * immediately with a clear message, instead of later when it starts its first thread.
 */
export function packageVersion(): string {
  const version = findPackageVersion();
  if (version !== null) return version;
  throw new ConfigError(
    'celeriac was bundled, and a worker starts threads from its own files: leave the package out of the bundle (esbuild: --packages=external)',
  );
}

/** Reads celeriac's package.json, which is three directories up in both src and dist. Returns null in a bundle. */
export function findPackageVersion(): string | null {
  try {
    const text = readFileSync(new URL('../../../package.json', import.meta.url), 'utf8');
    const { name, version } = JSON.parse(text) as { name: string; version: string };
    return name === 'celeriac' ? version : null;
  } catch {
    return null;
  }
}
