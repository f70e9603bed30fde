import { readFileSync } from 'node:fs';
import { ConfigError } from '../../errors.ts';

/**
 * Returns the version from celeriac's package.json, which is three directories up in both src and dist.
 *
 * @throws ConfigError if celeriac was bundled. The worker reads the version at load time, so a bundled worker fails
 * immediately with a clear message, instead of later when it starts its first thread.
 */
export function packageVersion(): string {
  const { name, version } = ownPackage();
  if (name === 'celeriac' && version !== undefined) return version;
  throw new ConfigError(
    'celeriac was bundled, and a worker starts threads from its own files: leave the package out of the bundle (esbuild: --packages=external)',
  );
}

function ownPackage(): { readonly name?: string; readonly version?: string } {
  try {
    return JSON.parse(readFileSync(new URL('../../../package.json', import.meta.url), 'utf8')) as { name?: string };
  } catch {
    return {};
  }
}
