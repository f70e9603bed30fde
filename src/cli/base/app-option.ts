/** Loads the app given with `-A`, and overrides its settings with the command-line options. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { configureFrom, type AppSource } from '../../client/app-source.ts';
import { openApp, OtherVersionError, type SourcedApp } from '../../app/open-app.ts';
import type { Celeriac } from '../../app/app.ts';
import { hasFallbackBroker, type Settings } from '../../config/config.ts';
import { DEFAULT_BROKER } from '../../config/fallbacks.ts';
import { CIRCLE_ADVICE, findApp } from '../../tasks/loader.ts';
import { definedOnly } from '../../util/values/defined-only.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import { maskUrl } from '../../util/values/masked-url.ts';
import { CommandError, EX_USAGE } from './exit-codes.ts';
import { warn } from './printing.ts';

export interface GlobalOptions {
  readonly app?: string;
  readonly broker?: string;
  readonly resultBackend?: string;
  readonly config?: string;
  readonly envFile?: string;
  readonly workdir?: string;
  readonly quiet?: boolean;
  readonly color: boolean;
}

export interface AppRequirements {
  /**
   * Whether the command needs the user's app. If false, the command can run with an empty app, because it needs only
   * the Redis connection settings.
   * @defaultValue true
   */
  readonly isRequired?: boolean;
  /** Whether to search for the project's app if `-A` is not given. @defaultValue the value of `isRequired` */
  readonly autoDetect?: boolean;
}

export interface CommandApp {
  readonly app: Celeriac;
  /** The path of the app's module, or null if no module was loaded. */
  readonly file: string | null;
  /** The information that other processes need to load the same app. */
  readonly source: AppSource;
}

/**
 * Loads and configures the app for a command.
 *
 * @throws CommandError if the app cannot be loaded, with the exit code that Celery uses for an invalid `-A`.
 * @throws ConfigError if the app's settings are invalid.
 */
export async function loadCommandApp(
  command: Command,
  cli: Settings = {},
  requirements: AppRequirements = {},
): Promise<CommandApp> {
  const options = command.optsWithGlobals<GlobalOptions>();
  const { isRequired = true, autoDetect = isRequired } = requirements;
  const spec = options.app ?? (autoDetect ? await findApp(process.cwd()) : undefined);
  if (spec === undefined && isRequired) {
    throw new CommandError(
      EX_USAGE,
      'Error: no app given, and no tasks.ts, .mjs or .js here or in src: name the module of your tasks with -A, as in' +
        '\nceleriac -A ./tasks.mjs worker, by the variable CELERY_APP, or in package.json as "celeriac": { "app": "./tasks.mjs" }',
    );
  }
  const source: AppSource = {
    spec: spec ?? null,
    cwd: process.cwd(),
    config: options.config,
    cli: { ...cli, ...definedOnly({ broker_url: options.broker, result_backend: options.resultBackend }) },
  };
  const opened = await open(source);
  // Without `-A`, `--broker` or a broker URL in the environment, the command would connect to the default Redis on
  // localhost. The project's app may configure another broker, so search the working directory for it and prefer it.
  const isBrokerSpecified =
    spec !== undefined || options.broker !== undefined || opened.app.config.brokerUrl !== DEFAULT_BROKER;
  if (!isBrokerSpecified) return (await openProject(source)) ?? opened;
  if (spec === undefined && hasFallbackBroker(opened.app.config)) await warnOfUnusedApp(opened);
  return opened;
}

/**
 * Warns that the command uses REDIS_URL or REDIS_HOST, whereas a worker in this directory would prefer the broker of its
 * app. The app is not loaded, because scripts may rely on a command that runs without it.
 */
async function warnOfUnusedApp({ app, source }: CommandApp): Promise<void> {
  // An invalid package.json is no reason to fail here.
  const spec = await findApp(source.cwd).catch(() => undefined);
  if (spec === undefined) return;
  const variable = process.env['REDIS_URL'] ? 'REDIS_URL' : 'REDIS_HOST and its like';
  warn(
    `warning: using the broker ${maskUrl(String(app.config.brokerUrl))} from ${variable}. To use the settings of your app, as its worker does, add -A ${spec}`,
  );
}

/**
 * Loads the app that a worker started in this directory would find. Returns undefined if there is no such app or it
 * fails to load.
 */
async function openProject(source: AppSource): Promise<CommandApp | undefined> {
  const spec = await findApp(source.cwd);
  if (spec === undefined) return undefined;
  try {
    return await open({ ...source, spec });
  } catch (error) {
    const { message, cause } = error as Error;
    // An app that uses another version of celeriac may name its own broker, so do not fall back to the default one.
    if (cause instanceof OtherVersionError) throw error;
    warn(`warning: ${spec} is not used, so the default settings apply: ${message.replace(/^Error: /u, '')}`);
    return undefined;
  }
}

async function open(source: AppSource): Promise<CommandApp> {
  const { app, file } = await opened(source);
  configureFrom(app, source);
  return { app, file, source };
}

async function opened(source: AppSource): Promise<SourcedApp> {
  // An import cycle with a top-level await never finishes. Node.js would then exit without saying why.
  const { promise: stuck, reject } = Promise.withResolvers<never>();
  const onIdle = (): void =>
    reject(new Error(`a top-level await in ${source.spec} or its imports never ends. ${CIRCLE_ADVICE}`));
  process.once('beforeExit', onIdle);
  try {
    return await Promise.race([openApp(source), stuck]);
  } catch (cause) {
    const reason = errorMessage(cause);
    const python = reason.includes('there is no such module') ? findPythonModule(source) : undefined;
    const hint =
      python && `-A ${source.spec}: ${python} is Python, which celeriac does not run; name a module in JavaScript`;
    throw new CommandError(EX_USAGE, `Error: ${hint ?? reason}`, { cause });
  } finally {
    process.off('beforeExit', onIdle);
  }
}

/**
 * Returns the Python file that `-A` refers to, if it exists. Celery users may type `-A proj` in a directory with
 * proj.py.
 */
function findPythonModule({ spec, cwd }: AppSource): string | undefined {
  const [, path = ''] = /^([\w./-]+?)(?::[\w.]+)?$/u.exec(spec ?? '') ?? [];
  const candidates = [path, path.replaceAll('.', '/')].flatMap((candidate) => [
    `${candidate}.py`,
    `${candidate}/__init__.py`,
  ]);
  return path === '' ? undefined : candidates.find((candidate) => existsSync(resolve(cwd, candidate)));
}
