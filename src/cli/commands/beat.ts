/** `celeriac beat`: sends periodic tasks. Celery: celery/bin/beat.py and celery/apps/beat.py, 5.6.3. */
import { Command } from 'commander';
import { beatNodename } from '../../beat/remote-control.ts';
import { createScheduler } from '../../beat/schedulers.ts';
import type { Scheduler } from '../../beat/scheduler.ts';
import { Beat } from '../../beat/service.ts';
import { brokerSettings } from '../../broker/base/settings.ts';
import { loadTaskModules } from '../../client/app-source.ts';
import type { Celeriac } from '../../app/app.ts';
import { ConfigError } from '../../errors.ts';
import type { RootLogger } from '../../log.ts';
import { humanDuration } from '../../log/celery-log-lines.ts';
import { packageVersion } from '../../util/system/package-version.ts';
import { sleep } from '../../util/async/sleep.ts';
import { flushTelemetry } from '../../tasks/tracing/flush.ts';
import { collectWhenIdle } from '../../util/system/idle-memory.ts';
import { loadCommandApp, type GlobalOptions } from '../base/app-option.ts';
import { timestamp } from '../worker/banner.ts';
import { daemonOptions, levelOption, type DaemonFlags } from '../process/daemon.ts';
import { detach } from '../process/detach.ts';
import { removeEarlyStop } from '../process/early-stop.ts';
import { EX_OK } from '../base/exit-codes.ts';
import { seconds } from '../base/options.ts';
import { acquirePidfileUntilExit } from '../process/pidfile.ts';
import { print } from '../base/printing.ts';
import { dropPrivileges } from '../process/privileges.ts';
import { openProcessLog } from '../process/process-log.ts';
import { settingsWarnings } from '../../worker/settings-warnings.ts';
import { runAppHandlers, signalled } from '../process/signalled.ts';
import { handleUncaughtErrors } from '../process/uncaught-errors.ts';
import { readSettings } from '../worker/worker-settings.ts';

interface BeatFlags extends DaemonFlags {
  readonly schedule?: string;
  readonly scheduler?: string;
  readonly maxInterval?: number;
  readonly enableRemoteControl?: boolean;
  readonly hostname?: string;
  readonly detach?: boolean;
}

/** Maximum time to wait for in-flight messages when beat stops. */
const CLOSE_TIMEOUT_MS = 5_000;

export function beatCommand(): Command {
  const command = new Command('beat')
    .description('Send periodic tasks when they are due.')
    .argument(
      '[settings...]',
      'more settings, such as timezone=Europe/Rome. You can omit beat_ at the beginning of a name',
    )
    .addHelpText(
      'after',
      '\nTERM, Ctrl+C or HUP stops beat. After a restart, it sends each missed task once.' +
        '\n\nExamples:\n  $ celeriac -A ./tasks.mjs beat -l info -s /var/lib/shop/beat-schedule\n',
    )
    .action(async (settings: string[], _parsed: BeatFlags, self: Command) => runBeat(settings, self))
    .optionsGroup('Beat Options:')
    .option('--detach', 'run in the background')
    .option('-s, --schedule <path>', 'file that stores the last run times (default: celerybeat-schedule)')
    .option('-S, --scheduler <name>', 'the scheduler (docs/write/beat.md)')
    .option('--max-interval <seconds>', 'maximum time between schedule checks', seconds)
    .option('--enable-remote-control', 'reply to `celery inspect ping`, for health checks')
    .option('--no-enable-remote-control', 'do not reply, even if a setting enables it')
    .option('-n, --hostname <name>', 'node name for these replies (default: celerybeat@%h)')
    .addOption(levelOption('warning'))
    .optionsGroup('Daemonization Options:');
  for (const option of daemonOptions()) command.addOption(option);
  return command;
}

async function runBeat(extra: readonly string[], command: Command): Promise<void> {
  // Read the current options: those of this command, the global ones, and the values that were filled in from
  // environment variables after the command line was parsed.
  const flags = command.optsWithGlobals<BeatFlags & GlobalOptions>();
  const { logfile, pidfile, executable } = flags;
  const { app, source } = await loadCommandApp(command, {
    beat_schedule_filename: flags.schedule,
    beat_scheduler: flags.scheduler,
    beat_max_loop_interval: flags.maxInterval,
    beat_enable_remote_control: flags.enableRemoteControl,
    ...readSettings(extra, 'beat'),
  });
  if (flags.detach === true && (await detach({ logfile, pidfile, executable }))) return;
  dropPrivileges(flags);
  acquirePidfileUntilExit(pidfile);
  const logger = await openProcessLog(app.config, flags, logfile);
  app.configure({ logger });
  if (app.config.celeriacCollectWhenIdle) collectWhenIdle();
  handleUncaughtErrors(logger);
  await loadTaskModules(app, source);
  for (const warning of await settingsWarnings(app)) logger.warn(warning);
  const scheduler = await createScheduler(app);
  const nodename = app.config.beatEnableRemoteControl ? beatNodename(flags.hostname) : undefined;
  if (flags.quiet !== true) print(banner(app, scheduler, flags, nodename));
  await serve(app, new Beat(app, scheduler, { nodename }), logger);
  await runAppHandlers(EX_OK);
  process.exit(EX_OK);
}

async function serve(app: Celeriac, beat: Beat, logger: RootLogger): Promise<void> {
  const stopSignal = signalled(['SIGTERM', 'SIGINT', 'SIGHUP'], logger);
  removeEarlyStop();
  try {
    await Promise.race([stopSignal, beat.run()]);
  } catch (error) {
    // The rethrown error is printed to stderr, but does not reach the log file. So also log it here, unless it only
    // reports an invalid setting.
    if (!(error instanceof ConfigError)) logger.critical('beat has failed', { error });
    throw error;
  } finally {
    await beat.stop();
    // `app.close()` may never resolve while the broker is unreachable, so limit the wait.
    await Promise.race([app.close(), sleep(CLOSE_TIMEOUT_MS)]);
    await Promise.all([logger.close(), flushTelemetry()]);
  }
}

/** Returns the startup banner, with the same fields and labels as the banner of `celery beat`. */
function banner(
  app: Celeriac,
  scheduler: Scheduler,
  { logfile = '[stderr]', loglevel }: BeatFlags,
  nodename: string | undefined,
): string {
  const { maxIntervalSeconds: maxInterval } = scheduler;
  return [
    `celeriac beat v${packageVersion()} is starting.`,
    `LocalTime -> ${timestamp(new Date())}`,
    'Configuration ->',
    `    . broker -> ${brokerSettings(app.config, 'write').target.displayUrl}`,
    `    . scheduler -> ${scheduler.displayName}`,
    ...(scheduler.info === '' ? [] : scheduler.info.split('\n').map((line) => `    . ${line}`)),
    `    . logfile -> ${logfile}@%${loglevel.toUpperCase()}`,
    `    . maxinterval -> ${humanDuration(maxInterval)} (${maxInterval}s)`,
    ...(nodename === undefined ? [] : [`    . remote control -> ${nodename}`]),
  ].join('\n');
}
