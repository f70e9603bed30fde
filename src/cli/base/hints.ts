/** Hints for usage errors, such as commands and options that follow the syntax of another Celery version. */
import type { Command } from 'commander';
import { nearestName } from '../../util/values/nearest.ts';

/** Celery commands that celeriac does not have, each with the suggested alternative. */
const ALTERNATIVES: Readonly<Record<string, string>> = {
  multi:
    'Start each worker separately: celeriac worker -n w1@%h --detach --pidfile /run/%n.pid, or use a service manager (docs/run/deploying.md).',
  shell: 'Start node, and import the module of your app.',
  flower: 'Flower is a separate program, and it shows celeriac workers too (docs/run/monitoring.md).',
  upgrade: 'celeriac accepts the old setting names, and logs the new names.',
  amqp: 'celeriac uses Redis only; inspect its keys with redis-cli (docs/reference/redis-keys.md).',
  logtool: 'To analyze logs with other tools, write them as JSON: --log-format json (docs/run/monitoring.md).',
};

/**
 * Returns a hint for a usage error, or undefined if there is none.
 *
 * @param message - commander's error message.
 * @param args - the command-line arguments.
 */
export function hintFor(message: string, command: Command, args: readonly string[]): string | undefined {
  if (message.includes("too many arguments for 'call'"))
    return "The task's own arguments go after -a, as in -a '[1, 2]'.";
  const [, kind, given = ''] = /unknown (command|option) '([^']*)'/u.exec(message) ?? [];
  if (kind === 'command') return Object.hasOwn(ALTERNATIVES, given) ? ALTERNATIVES[given] : undefined;
  if (kind !== 'option') return undefined;
  if (command.parent !== null) return message.includes('Did you mean') ? undefined : nearestOption(command, given);
  const owners = command.commands.filter((child) => hasOption(child, given));
  const intended = owners.find((child) => args.includes(child.name()));
  if (intended === undefined) {
    const names = owners.map((child) => child.name()).join(', ');
    return owners.length === 0 ? undefined : `${given} is an option of a command: put it after ${names}.`;
  }
  return `${given} is an option of ${intended.name()}: put it after the command, as in celeriac -A <module> ${intended.name()} ${given} ...`;
}

/**
 * Suggests the option that the user probably meant. Older Celery options had fewer dashes, as in
 * `--maxtasksperchild=5`. commander's own suggestion misses these, because it includes the `=5` in the comparison.
 */
function nearestOption(command: Command, given: string): string | undefined {
  const [long = ''] = given.split('=');
  const names = command.options.flatMap((option) => (option.hidden || !option.long ? [] : [option.long]));
  const bare = (name: string): string => name.replaceAll('-', '');
  const nearest =
    names.find((name) => bare(name) === bare(long)) ?? (long.startsWith('--') ? nearestName(long, names) : null);
  return nearest === null ? undefined : `(Did you mean ${nearest}?)`;
}

/**
 * Returns true if the command has the given option, in any spelling: `-l`, `-linfo`, `--loglevel` or `--loglevel=info`.
 */
function hasOption(command: Command, given: string): boolean {
  const [long] = given.split('=');
  return command.options.some((option) =>
    given.startsWith('--') ? option.long === long : option.short === given.slice(0, 2),
  );
}
