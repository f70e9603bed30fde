/**
 * Finds task modules that define their tasks on a second app, where no worker sees them. The usual cause is a build whose
 * settings name the sources: those import the source of the app's module, which then runs beside its built copy.
 */
import type { TaskRegistry } from '../tasks/registry.ts';
import { globalSingleton } from '../util/values/global-singleton.ts';

export interface AppWithTasks {
  readonly name: string;
  readonly registry: Pick<TaskRegistry, 'has' | 'names' | 'size'>;
}

interface SecondApp {
  readonly app: AppWithTasks;
  /** The module that was being loaded, and the setting or option that names it. */
  readonly origin: string;
}

const MAX_LISTED_TASKS = 5;

const { loads, found } = globalSingleton('secondApps', () => ({
  /** For each load that is under way, the apps that have been created since it began. */
  loads: new Set<AppWithTasks[]>(),
  found: new WeakMap<AppWithTasks, SecondApp[]>(),
}));

export function recordNewApp(app: AppWithTasks): void {
  for (const created of loads) created.push(app);
}

/** Loads a task module for `owner`, and remembers the apps that the module creates in its place. */
export async function watchForSecondApps(
  owner: AppWithTasks,
  origin: string,
  load: () => Promise<unknown>,
): Promise<void> {
  const created: AppWithTasks[] = [];
  const sizeBefore = owner.registry.size;
  loads.add(created);
  await load().finally(() => loads.delete(created));
  // A module that does define tasks for the owner may import an app of another name, in order to send to it.
  const seconds = created.filter(({ name }) => name === owner.name || owner.registry.size === sizeBefore);
  found.set(owner, [...(found.get(owner) ?? []), ...seconds.map((app) => ({ app, origin }))]);
}

/** Returns a warning for each second app with tasks that `owner` lacks. */
export function secondAppWarnings(owner: AppWithTasks): string[] {
  return (found.get(owner) ?? []).flatMap(({ app, origin }) => {
    const missing = app.registry.names().filter((name) => !owner.registry.has(name));
    if (missing.length === 0) return [];
    const more = missing.length > MAX_LISTED_TASKS ? ` and ${missing.length - MAX_LISTED_TASKS} more` : '';
    return (
      `${origin} has created a second app, ${JSON.stringify(app.name)}, so this program lacks these tasks: ` +
      `${missing.slice(0, MAX_LISTED_TASKS).join(', ')}${more}. A task module must import the same app module as this program. ` +
      'After a build, load the built modules instead of their sources: see "Building for production" in docs/run/deploying.md'
    );
  });
}
