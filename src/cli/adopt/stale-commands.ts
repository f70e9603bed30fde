/** Finds the npm scripts and the Dockerfile of an adopted folder whose worker would never get a moved task. */
import { isObjectNotArray } from '../../util/values/objects.ts';
import { shellWord } from '../../util/values/shell-word.ts';
import type { AdoptedFolder } from './folder.ts';
import { isDeclared, queueNames, workerOptions } from './routes.ts';
import type { Adoption } from './settings.ts';

/** Matches the value of `-Q` in a shell command, and in the JSON form of `CMD`. */
const QUEUES_OPTION = /[\s"](?:-Q|--queues)(?:",)?[\s=]*(?:"([^"]*)"|'([^']*)'|([^\s"]+))/gu;

/** Returns a line to print for each command that lacks a queue of the moved tasks. */
export function describeStaleCommands(
  folder: AdoptedFolder,
  settings: Adoption['settings'],
  moved: readonly string[],
): string[] {
  const options = workerOptions(settings, moved).map(shellWord).join(' ');
  return workerCommands(folder).flatMap(([where, command]) => {
    const named = [...command.matchAll(QUEUES_OPTION)].flatMap(([, ...forms]) => forms.join('').split(','));
    // A variable, as in `-Q $QUEUES`, may name any queue.
    const consumes = (queue: string): boolean =>
      named.length === 0 ? isDeclared(queue, settings) : named.some((each) => each === queue || each.includes('$'));
    const missing = queueNames(settings, moved).filter((queue) => !consumes(queue));
    return missing.length === 0
      ? []
      : [`The worker of ${where} does not consume ${missing.join(', ')}. Give it the options ${options}`];
  });
}

function workerCommands(folder: AdoptedFolder): [where: string, command: string][] {
  const { scripts } = folder.readJson('package.json');
  const commands = ['worker', 'dev'].flatMap((name): [string, string][] => {
    const script = isObjectNotArray(scripts) ? String(scripts[name]) : '';
    return /\bceleriac\b.* (?:worker|dev)\b/u.test(script) ? [[`the script "${name}" in package.json`, script]] : [];
  });
  const dockerfile = folder.read('Dockerfile').replace(/^\s*#.*/gmu, '');
  // A Dockerfile without its own command inherits that of celeriac's image, which starts a worker.
  const startsWorker =
    /^FROM celeriac\b/mu.test(dockerfile) && !/^(?:CMD|ENTRYPOINT)\b(?!.*\bceleriac\b)/mu.test(dockerfile);
  return startsWorker ? [...commands, ['the Dockerfile', dockerfile]] : commands;
}
