/**
 * Controls a run of `tasks.gated` (in interop.mjs and interop_app.py). The task signals that it has started, then
 * blocks until the test opens the gate.
 */
import { existsSync, mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

export interface Gate {
  /** Pass this as the task's argument. The gate is open once this file exists. */
  readonly path: string;
  hasBegun(): boolean;
  open(): void;
}

export function closedGate(): Gate {
  const path = join(mkdtempSync(join(tmpdir(), 'celeriac-gate-')), 'open');
  return { path, hasBegun: () => existsSync(`${path}.begun`), open: () => writeFileSync(path, '') };
}
