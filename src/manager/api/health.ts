/** Reads the symptoms that a manager can see, for its warnings and its metrics. It reads only when it is asked. */
import { operationsPortsOf, type Celeriac } from '../../app/app.ts';
import { describeSchedule } from '../../beat/overview.ts';
import { readReports } from '../../beat/reports.ts';
import { RunRecords } from '../../broker/leases/run-records.ts';
import { mayBeAlive } from '../../broker/places/members.ts';
import type { TaskRecord } from '../../features/history/record.ts';
import type { TaskStatistics } from '../../features/history/statistics/task-statistics.ts';
import { Fleet, unlessRefused } from '../../operations/base/fleet.ts';
import type { Past } from '../../operations/base/past.ts';
import { withParts, type Condition } from '../../operations/health/condition.ts';
import { deriveConditions } from '../../operations/health/derive.ts';
import { Onsets } from '../../operations/health/onsets.ts';
import { readBacklogs, type Fronts } from '../../operations/health/reading/backlogs.ts';
import { beatStoppedSince } from '../../operations/health/reading/beat-stop.ts';
import { readBlockedCalls } from '../../operations/health/reading/blocked-calls.ts';
import { BlockedKeys } from '../../operations/health/reading/blocked-keys.ts';
import { readBlockingRuns } from '../../operations/health/reading/blocking-runs.ts';
import { runChecks } from '../../operations/health/reading/checks.ts';
import { clocksOf, withCorrectedTimes } from '../../operations/health/reading/clocks.ts';
import { dropsIn } from '../../operations/health/reading/drops.ts';
import { fleetPortsOf } from '../../operations/health/reading/ports.ts';
import { runsByName } from '../../operations/health/reading/runs.ts';
import { readBroker, readResultServer } from '../../operations/health/reading/server.ts';
import { StrandedChords } from '../../operations/health/reading/stranded-chords.ts';
import { readUnseenJobs, type PendingJobs } from '../../operations/health/reading/unseen-jobs.ts';
import { UnstoredResults, type ResultPorts } from '../../operations/health/reading/unstored-results.ts';
import { jobKeys } from '../../features/jobs/store/format/keys.ts';
import type { HungChord, Symptoms } from '../../operations/health/symptoms.ts';
import { THRESHOLDS } from '../../operations/health/thresholds.ts';
import { departedWorkers, isRecentlyLost, type DepartedWorker } from '../../operations/history/departed-workers.ts';
import { sharedServerCheck } from '../../redis/memory/shared-server.ts';
import { SingleFlight } from '../../util/async/single-flight.ts';
import { CommandBudget, PACES } from '../command-budget.ts';
import type { System } from './system.ts';

/** A scrape reuses symptoms up to this age, so that its cost does not grow with the number of scrapes. */
const SCRAPE_CACHE_MS = 20_000;
const STATISTICS_CACHE_MS = 600_000;

type Discovery = 'scan' | 'cached';

/** True for the findings of `doctor` about the setup, and for the failures of the checks that only the warnings report. */
const isUnscraped = ({ kind, subject }: Condition): boolean =>
  ['abandoned-tasks', 'visibility-timeout', 'dead-letters', 'other'].includes(kind) ||
  (kind === 'unknown' && (subject === 'setup' || subject === 'events'));

export class Health {
  readonly onsets = new Onsets();
  readonly #app: Celeriac;
  readonly #system: System;
  readonly #fronts: Fronts = new Map();
  readonly #stranded = new StrandedChords();
  readonly #blockedKeys = new BlockedKeys();
  readonly #unstored = new UnstoredResults();
  readonly #jobs: PendingJobs | null;
  readonly #reading = new SingleFlight<Symptoms>();
  readonly #findWithoutEvents: () => Promise<string[]>;
  readonly #eventsBudget = new CommandBudget();
  #withoutEvents: readonly string[] = [];
  #latest: Symptoms | undefined;
  #statistics: TaskStatistics | undefined;

  /** @param jobs - null if the result backend cannot store jobs */
  constructor(app: Celeriac, system: System, findWithoutEvents: () => Promise<string[]>, jobs: PendingJobs | null) {
    this.#jobs = jobs;
    this.#app = app;
    this.#system = system;
    this.#findWithoutEvents = findWithoutEvents;
  }

  /**
   * Reads the present symptoms. Concurrent callers share one reading.
   * @param discovery - `scan` searches a small Redis at once for queues that no setting or worker names, and `cached` finds them later
   */
  symptoms(discovery: Discovery): Promise<Symptoms> {
    return this.#reading.run(discovery, async () => (this.#latest = await this.#read(discovery)));
  }

  /** Returns the conditions for a scrape. They include the merged ones, because an alert may select one queue. */
  async conditions(): Promise<Condition[]> {
    const latest = this.#latest;
    const isFresh = latest !== undefined && Math.abs(Date.now() - latest.nowMs) < SCRAPE_CACHE_MS;
    const [symptoms] = await Promise.all([
      isFresh ? latest : this.symptoms('cached'),
      // The previous answer stands if Redis refuses the broadcast.
      this.#eventsBudget.allows(PACES.workerSetup) && this.workersWithoutEvents().catch(() => null),
    ]);
    const conditions = deriveConditions({ ...symptoms, withoutEvents: this.#withoutEvents });
    return withParts(this.onsets.record(conditions, Date.now(), isUnscraped));
  }

  /** Asks the workers whether they send task events. Scrapes reuse the answer. */
  async workersWithoutEvents(): Promise<readonly string[]> {
    this.#eventsBudget.spend(1);
    return (this.#withoutEvents = await this.#findWithoutEvents());
  }

  #read(discovery: Discovery): Promise<Symptoms> {
    const app = this.#app;
    const past = app.history.past();
    const deaths = past.then((known) => app.history.withLostJobs(departedWorkers(known).filter(isRecentlyLost)));
    const records = past.then(async (known) =>
      withCorrectedTimes(await app.history.withContinuedJobs(known.tasks()), known.workers),
    );
    const drops = records.then(async (all) => dropsIn(all, (await past).workers));
    const checks = {
      servers: () => this.#servers(),
      queues: async () => this.#queues(discovery, (await past.catch(() => null))?.workers ?? []),
      tasks: async () => ({ drops: await drops, ...(await this.#tasks(await past, await records)) }),
      workers: async () => {
        // Both are awaited at once, because both reject if the history cannot be read.
        const [{ workers }, lost] = await Promise.all([past, deaths]);
        return { workers, deaths: lost, clocks: clocksOf(workers) };
      },
      chords: async () => ({
        hungChords: await hungChords(app, await past, await deaths),
        strandedChords: await this.#stranded
          .read(
            this.#system.searchPorts((await drops).findLast(({ reason }) => reason === 'discarded')?.id),
            await past,
            await drops,
          )
          .catch(unlessRefused),
      }),
      schedules: () => this.#schedules(),
    };
    return runChecks(checks, app.logger);
  }

  async #schedules(): Promise<Partial<Symptoms>> {
    const schedule = await describeSchedule(this.#app, THRESHOLDS.overdueMs);
    if (schedule.beat.state !== 'stopped') return { schedule };
    const reports = await readReports(this.#app);
    return { schedule, beatStoppedSinceMs: beatStoppedSince(schedule, reports, this.#latest, Date.now()) };
  }

  async #servers(): Promise<Partial<Symptoms>> {
    const { redis, settings, config } = fleetPortsOf(this.#app);
    const servers = [await readBroker(redis, settings.keys)];
    // The connection to a replica keeps starting again, so the comparison of the servers would fail.
    if (servers[0]?.refusal === 'READONLY') return { servers };
    const { redis: results } = await this.#app.backend();
    if (
      results !== null &&
      results.displayUrl !== redis.displayUrl &&
      !(await sharedServerCheck(results, () => redis)())
    )
      servers.push(await readResultServer(results, config));
    return { servers };
  }

  async #queues(discovery: Discovery, roster: Past['workers']): Promise<Partial<Symptoms>> {
    const isHeard = roster.some(
      ({ status, lastSeenMs }) => status === 'online' && Date.now() - lastSeenMs < THRESHOLDS.stallMs,
    );
    const filled =
      discovery === 'scan' ? null : (await this.#system.scrapedQueues()).filter(({ waiting }) => waiting > 0);
    if (isHeard && filled?.length === 0 && this.#fronts.size === 0) return { backlogs: [], hasWorkers: true };
    const ports = this.#system.fleetPorts();
    const fleet = await Fleet.open(ports);
    const names = filled?.map(({ name }) => name) ?? (await fleet.allQueues());
    const backlogs = await readBacklogs(ports, fleet, [...new Set([...names, ...this.#fronts.keys()])], this.#fronts);
    const hasLease = fleet.members.some((member) => mayBeAlive(member) && member.queues.length > 0);
    if (backlogs.length === 0 && (hasLease || isHeard)) return { backlogs, hasWorkers: true };
    const replies = await fleet.queuesByNode();
    // A worker that has restarted under the same name is not absent.
    const absentWorkers = roster
      .filter(({ name }) => (replies.get(name) ?? []).length === 0)
      .map((worker) => ({ ...worker, hasReplied: replies.has(worker.name) }));
    return { backlogs, absentWorkers, hasWorkers: hasLease || replies.size > 0 };
  }

  /** Journals are in the broker unless the results are in Redis. */
  async #openResults(): Promise<ResultPorts> {
    const backend = await this.#app.backend();
    const journals = { redis: backend.redis ?? this.#app.broker, keys: jobKeys(this.#app.config) };
    return { backend, journals, searchPorts: (id) => this.#system.searchPorts(id) };
  }

  async #tasks(past: Past, records: readonly TaskRecord[]): Promise<Partial<Symptoms>> {
    const { history } = this.#app;
    const { isRecording = false, sinceMs, hasEvents = false } = past.coverage ?? {};
    if (hasEvents && Date.now() - (this.#statistics?.toMs ?? 0) > STATISTICS_CACHE_MS)
      this.#statistics = await history.taskStatistics({ period: '6h', limit: 1000 });
    const ports = this.#system.fleetPorts();
    const tasks = runsByName(records, sinceMs ?? Infinity, this.#statistics?.rows ?? []);
    // Without a recording, a task that has ended still seems to run.
    return {
      isRecording,
      blockingIds: isRecording ? await readBlockingRuns(ports, records).catch(unlessRefused) : [],
      blockingCalls: isRecording ? await this.#blockedKeys.read(ports, records).catch(unlessRefused) : [],
      blockedCalls: isRecording ? await readBlockedCalls(ports, records).catch(unlessRefused) : [],
      unseenJobs: hasEvents && this.#jobs !== null ? await readUnseenJobs(this.#jobs, past).catch(unlessRefused) : [],
      unstoredResults: await this.#unstored.read(() => this.#openResults(), records).catch(unlessRefused),
      tasks: isRecording ? tasks : tasks.map((task) => ({ ...task, running: [] })),
    };
  }
}

/**
 * Finds the chords that cannot finish, because a part was lost with its worker. Such a chord fails once the part is
 * rerun or revoked. A chord whose part is merely slow or waiting may still finish, and is not reported. Neither is one
 * whose part has a run record, from which a rerun completes the chord.
 */
async function hungChords(app: Celeriac, past: Past, workers: readonly DepartedWorker[]): Promise<HungChord[]> {
  const tasks = workers.flatMap((worker) => worker.tasks).filter(({ state }) => state === 'LOST');
  const { redis, settings, flags } = operationsPortsOf(app);
  // These have been counted as failed already.
  const ids = tasks.map(({ id }) => id);
  const counted = await flags.read('lost-part', ids);
  const lost = new Map(tasks.filter(({ id }) => !counted.has(id)).map(({ id, name }) => [id, name]));
  const backend = await app.backend();
  if (lost.size === 0 || !backend.isEnabled) return [];
  for (const { id } of await new RunRecords(redis, settings.keys).all()) lost.delete(id);
  const metas = await backend.fetchMany([...lost.keys()]);
  const groups = new Map<string, HungChord>();
  for (const [at, [id, name]] of [...lost].entries()) {
    // A celeriac worker reports the group in its events. A Python worker stores it with the state STARTED.
    const meta = metas[at];
    const groupId = past.task(id)?.groupId ?? (meta instanceof Error ? null : meta?.groupId);
    if (groupId == null) continue;
    const { sinceMs = past.task(id)?.atMs ?? Date.now(), lostParts = [] } = groups.get(groupId) ?? {};
    groups.set(groupId, { groupId, sinceMs, lostParts: [...lostParts, { id, name }] });
  }
  // Only a chord that is still counting its parts has a size. A plain group has none.
  const sizes = await Promise.all([...groups.keys()].map((groupId) => backend.chords.size(groupId)));
  return [...groups.values()].filter((_, at) => sizes[at] !== null);
}
