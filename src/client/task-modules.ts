/**
 * Loads an app's task modules: those in the `imports` and `include` settings, and those added with `autodiscoverTasks`.
 */
import { statSync } from 'node:fs';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { settingWithOrigin, type Config } from '../config/config.ts';
import { isAbsentDottedName, loadModule, loadModules } from '../tasks/loader.ts';
import { watchForSecondApps, type AppWithTasks } from './second-apps.ts';

type Owner = AppWithTasks & { readonly config: Config };

export class TaskModules {
  readonly #app: Owner;
  readonly #added: { readonly path: string; readonly from: string | undefined }[] = [];
  #loading: Promise<void> | undefined;

  constructor(app: Owner) {
    this.#app = app;
  }

  /**
   * @param from - the base directory for relative paths, or the path or `file:` URL of a module in it. If undefined,
   * the working directory.
   */
  add(paths: readonly string[], from: string | URL | undefined): void {
    for (const path of paths) this.#added.push({ path, from: from === undefined ? undefined : folderOf(from) });
    this.#loading = undefined;
  }

  /** Loads all modules once. @throws ConfigError if a module does not exist or fails to load. */
  load(): Promise<void> {
    this.#loading ??= this.#load();
    return this.#loading;
  }

  async #load(): Promise<void> {
    const { config } = this.#app;
    const skipped = await absentPythonModules(config);
    for (const [setting, modules] of [
      ['imports', config.imports],
      ['include', config.include],
    ] as const) {
      for (const module of modules.filter((name) => !skipped.includes(name))) {
        const origin = `${settingWithOrigin(config, setting)}:`;
        await watchForSecondApps(this.#app, `${origin} ${module}`, () => loadModule(module, process.cwd(), origin));
      }
    }
    for (const { path, from } of this.#added)
      await watchForSecondApps(this.#app, `autodiscoverTasks: ${path}`, () => loadModules(path, from ?? process.cwd()));
  }
}

/**
 * Returns the dotted names in `imports` and `include` (such as `shop.tasks`) that do not resolve here. These are Python
 * modules in settings shared with Python. File paths are never returned.
 */
export async function absentPythonModules({ imports, include }: Config): Promise<string[]> {
  const absent: string[] = [];
  for (const name of [...imports, ...include]) if (await isAbsentDottedName(name, process.cwd())) absent.push(name);
  return absent;
}

function folderOf(from: string | URL): string {
  const text = String(from);
  if (text.startsWith('file:')) return dirname(fileURLToPath(text));
  return statSync(text, { throwIfNoEntry: false })?.isFile() === true ? dirname(text) : text;
}
