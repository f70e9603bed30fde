/**
 * Creates the logger of a long-running command, such as `worker` or `beat`, from the settings and command-line options.
 */
import { settingWithOrigin, type Config } from '../../config/config.ts';
import { ConfigError } from '../../errors.ts';
import { severityOf } from '../../log/levels.ts';
import { createLogger, type RootLogger } from '../../log.ts';
import type { Level } from './daemon.ts';
import { setUpLogging } from './logging-signals.ts';

export interface LogFlags {
  readonly loglevel: Level;
  readonly color: boolean;
}

/** @param stream - the log destination if `file` is undefined. @defaultValue stderr */
export function openProcessLog(
  config: Config,
  { loglevel, color }: LogFlags,
  file: string | undefined,
  stream?: NodeJS.WritableStream,
): Promise<RootLogger> {
  const { workerLogFormat: format } = config;
  const taskLevel = taskLevelOf(config);
  const colorize = color && config.workerLogColor !== false;
  return setUpLogging({ loglevel, logfile: file ?? null, format, colorize }, () =>
    createLogger({
      level: loglevel,
      ...(taskLevel === null ? {} : { taskLevel }),
      format,
      taskFormat: config.workerTaskLogFormat,
      dateFormat: config.workerLogDatefmt,
      taskDateFormat: config.workerTaskLogDatefmt,
      color: colorize,
      maxBytes: config.celeriacLogMaxBytes,
      backupCount: config.celeriacLogBackupCount,
      ...(file === undefined ? (stream === undefined ? {} : { stream }) : { file }),
    }),
  );
}

/**
 * Returns the validated `celeriac_task_log_level` setting.
 *
 * @throws ConfigError, naming the setting, if the level is unknown.
 */
function taskLevelOf(config: Config): string | null {
  const { celeriacTaskLogLevel: level } = config;
  try {
    if (level !== null) severityOf(level);
    return level;
  } catch (cause) {
    if (!(cause instanceof ConfigError)) throw cause;
    throw new ConfigError(`${settingWithOrigin(config, 'celeriac_task_log_level')}: ${cause.message}`, { cause });
  }
}
