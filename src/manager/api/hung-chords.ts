/**
 * Finds the chords that cannot finish, because a part was lost with its worker. Such a chord fails once the part is
 * rerun or revoked. A chord whose part is merely slow or waiting may still finish, and is not reported.
 */
import type { Celeriac } from '../../app/app.ts';
import type { DepartedWorker } from '../../operations/history/departed-workers.ts';

export interface HungChord {
  readonly groupId: string;
  readonly lostParts: { readonly id: string; readonly name: string | null }[];
}

export async function hungChords(app: Celeriac, workers: readonly DepartedWorker[]): Promise<HungChord[]> {
  const tasks = workers.flatMap((worker) => worker.tasks).filter(({ state }) => state === 'LOST');
  const counted = await app.history.failedLostParts(tasks.map(({ id }) => id));
  const lost = new Map(tasks.filter(({ id }) => !counted.has(id)).map(({ id, name }) => [id, name]));
  const backend = await app.backend();
  if (lost.size === 0 || !backend.isEnabled) return [];
  const [past, metas] = await Promise.all([app.history.past(), backend.fetchMany([...lost.keys()])]);
  const groups = new Map<string, HungChord>();
  for (const [at, [id, name]] of [...lost].entries()) {
    // A celeriac worker reports the group in its events. A Python worker stores it with the state STARTED.
    const meta = metas[at];
    const groupId = past.task(id)?.groupId ?? (meta instanceof Error ? null : meta?.groupId);
    if (groupId == null) continue;
    groups.set(groupId, { groupId, lostParts: [...(groups.get(groupId)?.lostParts ?? []), { id, name }] });
  }
  // Only a chord that is still counting its parts has a size. A plain group has none.
  const sizes = await Promise.all([...groups.keys()].map((groupId) => backend.chords.size(groupId)));
  return [...groups.values()].filter((_, at) => sizes[at] !== null);
}
