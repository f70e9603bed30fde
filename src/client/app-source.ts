/**
 * Describes how to load an app, so that a worker's child processes can load the same one. Contains only serializable
 * data.
 */
import type { Settings } from '../config/config.ts';
import { ConfigError } from '../errors.ts';
import { loadApp, loadModule } from '../tasks/loader.ts';
import { adviceOn } from '../util/system/typescript.ts';
import { Celeriac } from './app.ts';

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

export interface SourcedApp {
  readonly app: Celeriac;
  /** Path of the module that exported the app, or null for the default app. */
  readonly file: string | null;
}

/** Loads the app without applying command line settings. @throws ConfigError */
export async function openApp({ spec, cwd }: AppSource): Promise<SourcedApp> {
  if (spec === null) return { app: new Celeriac('default'), file: null };
  const { app, file } = await withLoaderHint(loadApp(spec, cwd), cwd);
  // The cast is safe: `loadApp` has checked that the export has the `appMark` symbol, which only Celeriac apps have.
  // `instanceof` would not do, because the app may come from another installed copy of this package.
  return { app: app as unknown as Celeriac, file };
}

/** Applies `--config` and the command line settings to the app. @throws ConfigError */
export function configureFrom(app: Celeriac, { config, cli }: AppSource): void {
  if (config !== undefined) app.configFromObject(config);
  if (cli !== undefined) app.configure({ cli });
}

/** Loads the task modules from the `imports` and `include` settings, autodiscovery and `-I`. @throws ConfigError */
export async function loadTaskModules(app: Celeriac, { cwd, include = [] }: AppSource): Promise<void> {
  await withLoaderHint(app.loadTasks(), cwd);
  for (const module of include) await withLoaderHint(loadModule(module, cwd, '-I'), cwd);
}

/** Awaits a module load. If it fails in a way that a TypeScript loader would fix, adds that hint to the error. */
async function withLoaderHint<T>(loading: Promise<T>, cwd: string): Promise<T> {
  try {
    return await loading;
  } catch (error) {
    const advice = error instanceof ConfigError ? adviceOn(error.cause, cwd) : undefined;
    if (advice === undefined) throw error;
    throw new ConfigError(`${(error as Error).message}\n${advice}`, { cause: (error as Error).cause });
  }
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
