/**
 * `celeriac report`: prints information for a bug report, with secrets masked. Counterpart: bugreport in
 * celery/app/utils.py, 5.6.3.
 */
import { Command } from 'commander';
import { brokerSettings } from '../../broker/base/settings.ts';
import type { Celeriac } from '../../app/app.ts';
import { openRedis } from '../../redis/connection/connection.ts';
import { evictionWarning, serverInfo } from '../../redis/connection/server-info.ts';
import { bugReport, bugReportFacts } from '../../client/bug-report.ts';
import { loadCommandApp } from '../base/app-option.ts';
import { print, printJson, type JsonFlag } from '../base/printing.ts';
import { settingsWarnings } from '../../worker/settings-warnings.ts';

/** Maximum time to wait for an unresponsive Redis server. */
const SERVER_TIMEOUT_MS = 3000;

/** Returns warnings about the Redis server's configuration, or an empty list if the broker is unreachable. */
async function serverWarnings(app: Celeriac): Promise<string[]> {
  const { target, connection } = brokerSettings(app.config, 'read');
  const redis = openRedis(target, {
    ...connection,
    connectTimeoutMs: SERVER_TIMEOUT_MS,
    retryOnConnect: false,
    busyLimitMs: SERVER_TIMEOUT_MS,
  });
  try {
    const warning = evictionWarning(await serverInfo(redis));
    return warning === undefined ? [] : [warning];
  } catch {
    // Redis cannot be queried, so there are no warnings about it. Do not fail: the rest of the bug report (versions and
    // settings) is useful without Redis.
    return [];
  } finally {
    redis.destroy();
  }
}

export function reportCommand(): Command {
  return new Command('report')
    .description('Print information for a bug report, without passwords and keys.')
    .option('--json', 'print it as JSON')
    .addHelpText('after', '\nExample:\n  $ celeriac -A ./tasks.mjs report\n')
    .action(async ({ json }: JsonFlag, command: Command) => {
      const { app } = await loadCommandApp(command, {}, { isRequired: false });
      await app.loadTasks();
      const known = new Set(app.config.warnings);
      const configWarnings = (await settingsWarnings(app)).filter((warning) => !known.has(warning));
      const more = [...configWarnings, ...(await serverWarnings(app))];
      if (json === true) {
        const facts = bugReportFacts(app);
        printJson({ ...facts, warnings: [...facts.warnings, ...more] });
        return;
      }
      print(bugReport(app));
      for (const warning of more) print(`warning: ${warning}`);
    });
}
