/**
 * Options shared by the commands that can run as daemons. Counterpart: CeleryDaemonCommand in celery/bin/base.py,
 * 5.6.3.
 */
import { Option } from 'commander';
import { oneOf, umask } from '../base/options.ts';

export const LEVELS = ['debug', 'info', 'warning', 'error', 'critical', 'fatal'] as const;
export type Level = (typeof LEVELS)[number];

export function levelOption(byDefault: Level): Option {
  return new Option('-l, --loglevel <level>', LEVELS.join(', '))
    .argParser(oneOf(LEVELS, { warn: 'warning' }))
    .default(byDefault);
}

/** The parsed values of `--loglevel` and the options from `daemonOptions`. */
export interface DaemonFlags {
  readonly loglevel: Level;
  readonly logfile?: string;
  readonly pidfile?: string;
  readonly uid?: string;
  readonly gid?: string;
  readonly umask?: number;
  readonly executable?: string;
}

/** @param names - a suffix for the help text that lists the node name placeholders allowed in paths, such as `%n`. */
export function daemonOptions(names = ''): Option[] {
  return [
    new Option('-f, --logfile <path>', `log to this file instead of standard error${names}`),
    new Option('--pidfile <path>', `file for the process id. Does not start while that process runs${names}`),
    new Option('--uid <user>', 'run as this user'),
    new Option('--gid <group>', 'run as this group'),
    new Option('--umask <mask>', 'umask, octal with a leading 0').argParser(umask),
    new Option('--executable <path>', 'Node.js executable for --detach'),
  ];
}
