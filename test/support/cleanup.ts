/** Registers cleanups with the test environment. Tests import these functions from fixture.ts, which describes them. */
import { mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** Defined by environment.mjs. */
declare const addTestCleanup: (close: () => unknown, options: { isLast: boolean; isForFile: boolean }) => void;

type Closable = { close(): unknown } | { stop(): unknown } | { destroy(): unknown };

let pendingKeeps = 0;

/** Calls `close` when the current test, block or file ends. With `isLast`, it runs after that scope's other cleanups. */
export function onCleanup(close: () => unknown, { isLast = false } = {}): void {
  addTestCleanup(close, { isLast, isForFile: pendingKeeps > 0 });
}

/** Returns `resource`, and registers the first that it has of `close()`, `stop()` and `destroy()` as a cleanup. */
export function autoClose<T extends Closable>(resource: T): T {
  onCleanup(() => {
    if ('close' in resource) return resource.close();
    return 'stop' in resource ? resource.stop() : resource.destroy();
  });
  return resource;
}

/** Calls `open`. Everything that is registered until it settles stays open until the file ends. */
export async function keepForFile<T>(open: () => T | Promise<T>): Promise<T> {
  pendingKeeps += 1;
  try {
    return await open();
  } finally {
    pendingKeeps -= 1;
  }
}

/** Creates an empty folder, and registers its removal. The path contains no symbolic links. */
export function tempFolder(): string {
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'celeriac-test-')));
  onCleanup(() => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }), { isLast: true });
  return folder;
}
