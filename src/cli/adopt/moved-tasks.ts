/** Finds the Python tasks that have a file in the folder `moved`, and says how a task has changed since it was moved. */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { Adoption } from './settings.ts';
import { skeletons, type Outline, type Skeleton } from './skeleton.ts';

export interface MovedTask extends Skeleton {
  readonly name: string;
  /** The file that defines the task, relative to the output folder. It does not exist yet if the task is new. */
  readonly file: string;
  /** True if that file exists, and does not register the task yet. */
  readonly isUnwritten: boolean;
}

const MODULE = /\.[cm]?[jt]s$/u;
const DEFINITION = /\b(?:task|batch)\s*(?:<[^(]*>)?\(\s*(['"`])(.+?)\1/gu;
const CONSTANT = /[=:]\s*(['"`])(.+?)\1/gu;
const UNWRITTEN = /^const isWritten\d*\s*=\s*false\b/mu;

/**
 * Returns the tasks that have a file, and those that are to get one.
 *
 * @param requested - the names given with `--task`
 * @param recorded - each task's file at the last run
 */
export function findMovedTasks(
  folder: string,
  adoption: Adoption,
  appFile: string,
  requested: readonly string[],
  recorded: Readonly<Record<string, { readonly file: string }>>,
): MovedTask[] {
  const modules = readModules(folder);
  const defined = new Map(
    [...modules].flatMap(([file, text]) => [...text.matchAll(DEFINITION)].map(([, , name]) => [name, file] as const)),
  );
  const taken = new Set(defined.values());
  const fileOf = (name: string, { fileName }: Skeleton): string | undefined => {
    // Search by content first, because the user may have renamed the file, and a skeleton's file name changes when
    // another task's name gets the same suffix.
    if (defined.has(name)) return defined.get(name);
    const last = recorded[name]?.file;
    if (last !== undefined && modules.has(last) && !taken.has(last)) return last;
    // The file was renamed, and the task's name is in a constant. The module of that constant stands for the task.
    const [mention] = last === undefined ? [] : ([...modules].find(([, text]) => hasConstant(text, name)) ?? []);
    if (mention !== undefined) return mention;
    let file = `moved/${fileName}`;
    if (!taken.has(file) && modules.get(file)?.includes(name) === true) return file;
    if (!requested.includes(name)) return undefined;
    for (let number = 2; modules.has(file); number++) file = `moved/${fileName.replace(/\.ts$/u, `-${number}.ts`)}`;
    return file;
  };
  return [...skeletons(adoption, appFile)].flatMap(([name, skeleton]) => {
    const file = fileOf(name, skeleton);
    return file === undefined
      ? []
      : [{ ...skeleton, name, file, isUnwritten: UNWRITTEN.test(modules.get(file) ?? '') }];
  });
}

const hasConstant = (text: string, name: string): boolean =>
  [...text.matchAll(CONSTANT)].some(([, , value]) => value === name);

/** Returns the files in `moved` whose names match, relative to the output folder. */
export function filesInMoved(folder: string, pattern: RegExp): string[] {
  const moved = join(folder, 'moved');
  const names = existsSync(moved) ? readdirSync(moved, { recursive: true, encoding: 'utf8' }) : [];
  return names
    .map((name) => `moved/${name.replaceAll('\\', '/')}`)
    .filter((file) => pattern.test(file) && statSync(join(folder, file), { throwIfNoEntry: false })?.isFile() === true)
    .toSorted();
}

/** Returns one phrase for each difference. */
export function outlineChanges(before: Outline, now: Outline): string[] {
  return Object.keys({ ...before, ...now })
    .filter((part) => before[part] !== now[part])
    .map((part) => `${part} was ${before[part] ?? 'not set'}, and is now ${now[part] ?? 'not set'}`);
}

/** Returns the text of each module in `moved`. They are sorted, so a source comes after its compiled copy and wins. */
function readModules(folder: string): Map<string, string> {
  return new Map(filesInMoved(folder, MODULE).map((file) => [file, readFileSync(join(folder, file), 'utf8')]));
}
