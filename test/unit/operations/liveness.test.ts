import { expect, test } from '@jest/globals';
import { v7 as uuidv7 } from 'uuid';
import { openRunOf } from '../../../src/operations/state/liveness.ts';

const now = Date.now();
const lease = (ageMs: number, liveness: string) => ({ node: 'w', instance: uuidv7({ msecs: now - ageMs }), liveness });
const [OWN, EXPIRED, SUCCESSOR] = [lease(20_000, 'alive'), lease(20_000, 'dead'), lease(1000, 'alive')];

test.each([
  ['its own lease', 'node', 'STARTED', [OWN], 'replies'],
  ["only a successor's lease", 'node', 'STARTED', [EXPIRED, SUCCESSOR], 'alive'],
  ["only a successor's lease", 'node', 'LOST', [SUCCESSOR], 'lost'],
  ['no lease until just before the reply', 'node', 'LOST', [], 'lost'],
  ["a namesake's lease", 'python', 'STARTED', [SUCCESSOR], 'replies'],
])("a reply under a name with %s is judged for a %s worker's %s task", (_, language, state, members, expected) => {
  const workers = [{ name: 'w', language, status: 'online', fromMs: 0, lastSeenMs: now - 6000, leftByMs: null }];
  const task = { state, steps: [{ state: 'STARTED', worker: 'w', atMs: now - 7000 }] };
  const sources = { past: { workers }, fleet: { members }, replied: new Set(['w']) };
  expect(openRunOf(task as never, null, sources as never)?.status).toBe(expected);
});
