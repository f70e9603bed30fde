/**
 * Watches a directory tree for file changes. It watches directories rather than files, because many editors save by
 * renaming a new file over the old one, and a file watcher would stay attached to the old file.
 */
import { readdirSync, statSync, watch, type FSWatcher } from 'node:fs';
import { join } from 'node:path';

/**
 * @param isWatched - returns false to ignore a path and everything below it.
 * @returns a function that stops watching.
 */
export function watchTree(
  root: string,
  isWatched: (path: string) => boolean,
  changed: (path: string) => void,
): () => void {
  const watchers = new Map<string, FSWatcher>();
  const unwatch = (folder: string): void => {
    watchers.get(folder)?.close();
    watchers.delete(folder);
  };
  const add = (folder: string, onFile: (path: string) => void): void => {
    if (watchers.has(folder)) return;
    try {
      const watcher = watch(folder, (_event, name) => {
        if (name !== null) onEvent(join(folder, name));
      });
      watcher.on('error', () => unwatch(folder));
      watchers.set(folder, watcher);
      for (const entry of readdirSync(folder, { withFileTypes: true })) {
        const path = join(folder, entry.name);
        if (!isWatched(path)) continue;
        if (entry.isDirectory()) add(path, onFile);
        else onFile(path);
      }
    } catch {
      // The directory was removed in the meantime.
      unwatch(folder);
    }
  };
  const onEvent = (path: string): void => {
    if (!isWatched(path)) return;
    if (statSync(path, { throwIfNoEntry: false })?.isDirectory() !== true) {
      // The path is a file, or has been deleted. If it was a watched directory, close and forget its watcher. Otherwise
      // `add` would skip the directory as already watched when it is created again.
      unwatch(path);
      changed(path);
    } else add(path, changed);
  };
  add(root, () => undefined);
  return () => {
    for (const folder of [...watchers.keys()]) unwatch(folder);
  };
}
