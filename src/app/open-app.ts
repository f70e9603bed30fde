/** Opens the app that `-A` names, or a default app. */
import type { AppSource } from '../client/app-source.ts';
import { ConfigError } from '../errors.ts';
import { appMark, loadApp } from '../tasks/loader.ts';
import { packageVersion } from '../util/system/package-version.ts';
import { Celeriac } from './app.ts';

export interface SourcedApp {
  readonly app: Celeriac;
  /** Path of the module that exported the app, or null for the default app. */
  readonly file: string | null;
}

/** The app and the command share state in the process, whose shape can differ between versions. */
export class OtherVersionError extends ConfigError {}

/** Loads the app without applying command line settings. @throws ConfigError */
export async function openApp({ spec, cwd }: AppSource): Promise<SourcedApp> {
  if (spec === null) return { app: new Celeriac('default'), file: null };
  const { app, file } = await loadApp(spec, cwd);
  const version = app[appMark] === true ? '1.x or older' : app[appMark];
  if (version !== null && version !== packageVersion())
    throw new OtherVersionError(
      `${file} uses celeriac ${version}, but this command is of ${packageVersion()}. Run the command that is installed with the app: npx celeriac`,
    );
  // The cast is safe: `loadApp` has checked that the export has the `appMark` symbol, which only Celeriac apps have.
  // `instanceof` would not do, because the app may come from another installed copy of this package.
  return { app: app as unknown as Celeriac, file };
}
