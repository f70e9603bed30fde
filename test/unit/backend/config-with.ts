import { resolveConfig, type Config } from '../../../src/config/config.ts';

/** The default settings with some replaced. The replacements are not validated, so they reach the backend's own checks. */
export function configWith(settings: Partial<Config> = {}): Config {
  return { ...resolveConfig(), resultBackend: null, ...settings };
}
