/**
 * Controls a run of `tasks.gated` (in interop.mjs and interop_app.py). The task signals that it has started, then
 * blocks until the test opens the gate.
 */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { tempFolder } from './cleanup.ts';

export interface Gate {
  /** Pass this as the task's argument. The gate is open once this file exists. */
  readonly path: string;
  hasBegun(): boolean;
  open(): void;
}

// The gates last for the whole file, because a shared worker may check one after its test has ended.
const folder = tempFolder();
let count = 0;

export function closedGate(): Gate {
  const path = join(folder, String((count += 1)));
  return { path, hasBegun: () => existsSync(`${path}.begun`), open: () => writeFileSync(path, '') };
}
