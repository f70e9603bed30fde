/** Measures what an item of a list or cursor costs, and whether that grows with their number. */
import { deadlines } from '../turn.mjs';
import { drainEntry, entriesOf } from './jobs.mjs';

export const LOOPS = { id: 'loops', label: 'the items of lists and cursors, which run only on request' };

/** The items have UUIDs as ids, and do nothing. */
const kinds = [
  { id: 'list-10k', label: 'list of 10,000', items: 10_000, count: 10 },
  { id: 'list-100k', label: 'list of 100,000', items: 100_000, count: 1 },
  { id: 'cursor-10k', label: 'cursor of 10,000', items: 10_000, count: 10 },
  { id: 'cursor-100k', label: 'cursor of 100,000', items: 100_000, count: 1 },
  { id: 'cursor-sends', label: 'cursor that sends 20,000 tasks', items: 20_000, count: 1 },
].map((each) => ({ ...each, kind: { task: `bench.${each.id}` }, isJob: true }));

export const loopEntriesOf = (contenders) =>
  entriesOf(
    kinds,
    contenders.filter(({ workload }) => workload === 'celery'),
  );

/** Returns the figures per item. */
export async function takeLoopsTurn(entry, environment) {
  const { items, count } = entry;
  const turn = await drainEntry(entry, environment, { warmUp: 1, count, stallMs: deadlines.drainMs });
  return {
    ...turn,
    tasks: count * items,
    tasksPerSecond: turn.tasksPerSecond * items,
    cpuMicroseconds: turn.cpuMicroseconds / items,
    redisMicroseconds: turn.redisMicroseconds / items,
    receivedBytes: turn.receivedBytes / items,
  };
}
