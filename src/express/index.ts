/**
 * `celeriac/express` mounts the job manager's HTTP API and web console in your own Express app.
 * @module
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { examineSetup } from '../cli/doctor/examine.ts';
import type { Celeriac } from '../app/app.ts';
import { ConfigError } from '../errors.ts';
import { createApi } from '../manager/api/app.ts';
import { JobManager } from '../manager/manager.ts';

/** The manager's HTTP API and console as a request handler for your own server. */
export interface MountedManager {
  /** The request handler, as in `server.use('/celeriac', handler)`. Mount it before your own body parsers. */
  readonly handler: (request: IncomingMessage, response: ServerResponse) => void;
  /** Stops recording events and closes open streams. Does not close the celeriac app. */
  close(): Promise<void>;
}

/**
 * Starts the job manager's HTTP API and returns a handler to mount in your server.
 *
 * @throws ConfigError if no authentication is configured, or if `celeriac_manager_open_access` is set.
 */
export async function mountManager(app: Celeriac): Promise<MountedManager> {
  if (app.config.celeriacManagerOpenAccess) {
    throw new ConfigError(
      'celeriac_manager_open_access is not allowed in your own server, which may be publicly reachable: set celeriac_manager_api_keys or tokens',
    );
  }
  const api = await createApi(new JobManager(app), { examine: () => examineSetup(app, 1) });
  await api.start();
  return {
    handler: api.app,
    async close() {
      api.closeStreams();
      await api.stop();
    },
  };
}
