/**
 * Describes how to load an app, so that a worker's child processes can load the same one. Contains only serializable
 * data.
 */
import type { Settings } from '../config/config.ts';
import { ConfigError } from '../errors.ts';
import { loadModule } from '../tasks/loader.ts';
import type { CoreApp } from './app.ts';
import { watchForSecondApps } from './second-apps.ts';

export interface AppSource {
  /** The value of `-A` (see loadApp), or null for a default app with no tasks. */
  readonly spec: string | null;
  /** Base directory for relative paths. */
  readonly cwd: string;
  /** Path of the settings file (`--config`). */
  readonly config?: string | undefined;
  /** Settings from the command line, which take precedence over all others. */
  readonly cli?: Settings | undefined;
  /** Additional task modules to load (`-I`). */
  readonly include?: readonly string[] | undefined;
}

/** Applies `--config` and the command line settings to the app. @throws ConfigError */
export function configureFrom(app: CoreApp, { config, cli }: AppSource): void {
  if (config !== undefined) app.configFromObject(config);
  if (cli !== undefined) app.configure({ cli });
}

/** Loads the task modules from the `imports` and `include` settings, autodiscovery and `-I`. @throws ConfigError */
export async function loadTaskModules(app: CoreApp, { cwd, include = [] }: AppSource): Promise<void> {
  await app.loadTasks();
  for (const module of include) await watchForSecondApps(app, `-I ${module}`, () => loadModule(module, cwd, '-I'));
}

/**
 * Returns `source`, which pools need to load the app in other processes or threads.
 * @throws ConfigError if it is undefined
 */
export function requireSource(source: AppSource | undefined, pool: string): AppSource {
  if (source !== undefined) return source;
  throw new ConfigError(
    `pool ${pool} loads the app in processes or threads of its own, so it needs the app's module: pass \`source\``,
  );
}
