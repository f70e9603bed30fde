/**
 * Finds the chords that wait for a call which a Python worker has discarded. That worker neither counts the part nor
 * records its group. So this looks at the chords that were open after such a call, for parts that are nowhere.
 */
import { keyprefixIn, ResultKeys } from '../../../backend/redis/keys.ts';
import { scanKeys } from '../../../broker/places/scan-keys.ts';
import { escapeGlob } from '../../../util/values/glob.ts';
import { Fleet } from '../../base/fleet.ts';
import type { Past } from '../../base/past.ts';
import type { OperationsPorts } from '../../base/ports.ts';
import { activeTasks } from '../../base/worker-reports.ts';
import { fullSearch } from '../../state/survey.ts';
import { WorkflowSearch } from '../../workflow/workflow-search.ts';
import type { Drop, StrandedChord } from '../symptoms.ts';
import { THRESHOLDS } from '../thresholds.ts';

/** A search reads the queues, so one reading has only this many. */
const MAX_SEARCHES = 3;
const MAX_CHORDS = 1000;

interface Watched {
  readonly drop: Drop;
  readonly firstMs: number;
  nextMs: number;
  /** Set once parts were missing. `runs` has the workflows that Python has run since then, which may include them. */
  suspicion?: { readonly missing: number; readonly runs: ReadonlySet<string> } | undefined;
  isStranded?: boolean;
}

export class StrandedChords {
  readonly #watched = new Map<string, Watched>();
  #scanned = { dropId: '', atMs: -Infinity };

  /** Costs nothing unless calls were discarded. Keys are scanned once for each new batch of them. */
  async read(ports: OperationsPorts, past: Past, all: readonly Drop[]): Promise<StrandedChord[]> {
    const drops = all.filter(({ reason }) => reason === 'discarded');
    const latest = drops.at(-1);
    if (latest === undefined) this.#watched.clear();
    else if (latest.id !== this.#scanned.dropId && Date.now() - this.#scanned.atMs >= THRESHOLDS.chordScanMs) {
      this.#scanned = { ...this.#scanned, atMs: Date.now() };
      await this.#scan(ports, past, drops);
      this.#scanned.dropId = latest.id;
    }
    const due = [...this.#watched].filter(([, { nextMs }]) => nextMs <= Date.now());
    await Promise.all(due.map(([groupId, chord]) => this.#recount(ports, groupId, chord)));
    // Further stranded chords would not be listed.
    const recent = this.#stranded().filter(({ drop }) => Date.now() - drop.atMs <= THRESHOLDS.staleMs);
    const searches = due
      .filter(
        ([groupId, chord]) => this.#watched.has(groupId) && chord.isStranded !== true && chord.nextMs <= Date.now(),
      )
      .sort(([, a], [, b]) => Number(!a.suspicion) - Number(!b.suspicion) || a.nextMs - b.nextMs)
      .slice(0, recent.length > THRESHOLDS.maxChords ? 0 : MAX_SEARCHES);
    await Promise.all(searches.map(([groupId, chord]) => search(ports, past, groupId, chord, drops)));
    return this.#stranded();
  }

  #stranded(): StrandedChord[] {
    return [...this.#watched].flatMap(([groupId, { drop, suspicion, isStranded }]) =>
      isStranded === true && suspicion !== undefined ? [{ groupId, drop, missing: suspicion.missing }] : [],
    );
  }

  /** Watches the open chords, except those that have not changed since before the first discarded call was sent. */
  async #scan({ backend, config }: OperationsPorts, past: Past, drops: readonly Drop[]): Promise<void> {
    const { redis } = await backend();
    if (redis === null) return;
    const keys = new ResultKeys(keyprefixIn(config.resultBackendTransportOptions));
    const sizes = await scanKeys(redis, `${escapeGlob(keys.groupPrefix)}*.s`);
    // A chord's keys and the call's result get the same TTL whenever they are written, so it shows when that was.
    const latest = drops.at(-1) as Drop;
    const [ownTtl, ...ttls] = (await redis.pipeline([keys.task(latest.id), ...sizes].map((key) => ['PTTL', key]))).map(
      Number,
    );
    for (const [at, key] of sizes.entries()) {
      const groupId = key.slice(keys.groupPrefix.length, -'.s'.length);
      if (this.#watched.has(groupId) || this.#watched.size >= MAX_CHORDS) continue;
      const [ttl = -1, reference = -1] = [ttls[at], ownTtl];
      const changedMs = ttl > 0 && reference > 0 ? latest.atMs + ttl - reference : latest.atMs;
      const distance = ({ atMs }: Drop): number => Math.abs(atMs - changedMs);
      const possible = drops.filter((drop) => earliestSendMs(past, drop) <= changedMs);
      if (possible.length === 0) continue;
      const drop = possible.reduce((best, each) => (distance(each) < distance(best) ? each : best));
      this.#watched.set(groupId, { drop, firstMs: Date.now(), nextMs: 0 });
    }
  }

  /** Forgets a chord that has ended or expired. */
  async #recount(ports: OperationsPorts, groupId: string, chord: Watched): Promise<void> {
    if ((await (await ports.backend()).chords.size(groupId)) === null) this.#watched.delete(groupId);
    else if (chord.isStranded === true) chord.nextMs = Date.now() + THRESHOLDS.chordCheckMs;
  }
}

/** Without the sender's event, the call may have waited in its queue for a while. */
function earliestSendMs(past: Past, { id, atMs }: Drop): number {
  const sent = past.task(id)?.steps.find(({ state }) => state === 'PENDING');
  return (sent?.atMs ?? atMs - THRESHOLDS.staleMs) - THRESHOLDS.clockSkewMs;
}

/** A chord is stranded if two searches miss the same number of parts, and no run can have hidden them from both. */
async function search(
  ports: OperationsPorts,
  past: Past,
  groupId: string,
  chord: Watched,
  drops: readonly Drop[],
): Promise<void> {
  // A concurrent reading must not repeat this search, and take it for the second one.
  chord.nextMs = Date.now() + THRESHOLDS.readingGapMs;
  const fleet = await Fleet.open(ports);
  const workflow = new WorkflowSearch(ports, fleet, await fullSearch(fleet));
  await workflow.run(groupId, past);
  const { size, counted } = workflow.graph.group(groupId);
  const missing = (size ?? 0) - counted.size;
  const discarded = new Set(drops.map(({ id }) => id));
  const isElsewhere = workflow.graph.partsOf(groupId).some(({ id }) => !counted.has(id) && !discarded.has(id));
  const maySee = workflow.isComplete && !past.workers.some(({ status }) => status === 'silent');
  const before = chord.suspicion?.missing === missing ? chord.suspicion : undefined;
  if (missing <= 0 || missing > drops.length || isElsewhere || !maySee) chord.suspicion = undefined;
  else {
    // Python does not say which chord a running task belongs to. The later steps of its chain have the same root.
    const earliestMs = earliestSendMs(past, chord.drop);
    const runs = (await activeTasks(fleet)).flatMap((id) => {
      const { rootId = id, state, atMs = Infinity } = past.task(id) ?? {};
      const isOlder = state === 'STARTED' && atMs < earliestMs;
      return isOlder || before?.runs.has(rootId) === false ? [] : rootId;
    });
    chord.suspicion = { missing, runs: new Set(runs) };
    chord.isStranded = before !== undefined && runs.length === 0;
  }
  // A chord that takes long is searched less and less often.
  const isFresh = chord.suspicion !== undefined && before === undefined;
  chord.nextMs = Date.now() + Math.max(THRESHOLDS.chordCheckMs, isFresh ? 0 : (Date.now() - chord.firstMs) / 4);
}
