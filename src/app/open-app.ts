/** Opens the app that `-A` names, or a default app. */
import { withLoaderHint, type AppSource } from '../client/app-source.ts';
import { loadApp } from '../tasks/loader.ts';
import { Celeriac, TASK_OPTIONS } from './app.ts';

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
  const opened = app as unknown as Celeriac;
  // That copy may be a release without a table of task options.
  if (!Object.hasOwn(opened.registry, 'optionTable')) Object.assign(opened.registry, { optionTable: TASK_OPTIONS });
  return { app: opened, file };
}
