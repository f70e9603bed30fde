/** `celeriac manager`: serves the job manager's HTTP API. No counterpart in Celery. */
import { Command } from 'commander';
import type { Settings } from '../../config/config.ts';
import { createLogger } from '../../log.ts';
import { maskUrl } from '../../util/values/masked-url.ts';
import { collectWhenIdle } from '../../util/system/idle-memory.ts';
import { loadCommandApp } from '../base/app-option.ts';
import { port } from '../base/options.ts';
import { examineSetup } from '../doctor/examine.ts';
import { levelOption, type Level } from '../process/daemon.ts';
import { removeEarlyStop } from '../process/early-stop.ts';
import { reportReady, waitForLocalRedis } from '../process/reload-child.ts';
import { settingsWarnings } from '../../worker/settings-warnings.ts';
import { signalled } from '../process/signalled.ts';

interface ManagerFlags {
  readonly host: string;
  readonly port: number;
  readonly openAccess?: boolean;
  readonly enableEvents?: boolean;
  readonly loglevel: Level;
  readonly logFormat?: string;
}

export function managerCommand(): Command {
  return new Command('manager')
    .description(
      'Serve the console and the HTTP API, and record the history of tasks. The page /docs describes the API.',
    )
    .option('--host <address>', 'address to listen on', '127.0.0.1')
    .option('--port <n>', 'port to listen on; 0: any free port', port, 8000)
    .option('--open-access', 'for development: no login; only on a loopback address')
    .option('--enable-events', 'keep task events on in all workers, also in those started without -E')
    .addOption(levelOption('info'))
    .option('--log-format <format>', "json, or a format in Python's %-style")
    .addHelpText(
      'after',
      '\nConfigure authentication with celeriac_manager_api_keys, celeriac_manager_jwt_secret or celeriac_manager_jwks_url.' +
        '\n\nExamples:\n  $ celeriac -A ./tasks.mjs manager --port 8000 --open-access' +
        '\n  $ celeriac -b redis://localhost manager --open-access --enable-events' +
        `\n  $ CELERIAC_MANAGER_API_KEYS='{"ci": {"key": "<16 characters or more>", "role": "admin"}}' \\` +
        '\n    celeriac -A ./tasks.mjs manager --host 0.0.0.0\n',
    )
    .action(async (flags: ManagerFlags, command: Command) => {
      // Import lazily, because loading the web server would slow down the startup of every other command.
      const [{ serve }, { JobManager }] = await Promise.all([
        import('../../manager/api/server.ts'),
        import('../../manager/manager.ts'),
      ]);
      const settings: Settings = flags.openAccess === true ? { celeriac_manager_open_access: true } : {};
      const { app } = await loadCommandApp(command, settings, { isRequired: false, autoDetect: true });
      const { logFormat } = flags;
      const logger = createLogger({ level: flags.loglevel, ...(logFormat === undefined ? {} : { format: logFormat }) });
      app.configure({ logger });
      if (app.config.celeriacCollectWhenIdle) collectWhenIdle();
      await app.loadTasks();
      for (const warning of await settingsWarnings(app)) logger.warn(warning);
      await waitForLocalRedis(app.config);
      try {
        const server = await serve(new JobManager(app), {
          host: flags.host,
          port: flags.port,
          enableEvents: flags.enableEvents === true,
          examine: () => examineSetup(app, 1),
        });
        const hasJobs = (await app.backend()).redis !== null;
        const jobs = hasJobs
          ? `jobs in ${maskUrl(app.config.resultBackend ?? '')}`
          : 'no jobs: they need results in Redis';
        logger.info(
          `job manager ready at ${server.url}/api/v1, its page at ${server.url}/docs, its console at ${server.url}/ (${jobs})`,
        );
        if (app.config.celeriacManagerOpenAccess)
          logger.warn('open access: anyone who can reach this address is an admin');
        const stopSignal = signalled(['SIGTERM', 'SIGINT'], logger);
        removeEarlyStop();
        reportReady();
        const sig = await stopSignal;
        logger.info(`job manager stops (${sig})`);
        await server.stop();
      } finally {
        await app.close();
        await logger.close();
      }
    });
}
