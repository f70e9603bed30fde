/** The thresholds of all conditions. docs/reference/metrics.md repeats them for operators. */
import { NEAR_LIMIT } from '../../redis/memory/usage.ts';

const MINUTE_MS = 60_000;

export const THRESHOLDS = {
  /** The share of `maxmemory` from which Redis is nearly full. Workers begin to hold tasks back there. */
  nearlyFull: NEAR_LIMIT,
  /** A server at its limit accepts a write whenever a buffer has just been freed. */
  full: 0.99,

  /** How long a queue may stand still, with a free slot or while its workers are replaced. */
  stallMs: 30_000,
  /** How long it may stand still while all slots are busy. */
  busyMs: 5 * MINUTE_MS,
  /** Time that a consumer with a free slot gets to take the first message. An idle worker polls every second. */
  confirmMs: 2000,
  /** Fewer tasks without a consumer are not critical. They usually come from a mistyped queue name. */
  criticalBacklog: 10,
  /** A queue keeps growing if it has grown by `minGrowth` tasks in each of this many intervals. */
  growthIntervals: 4,
  growthIntervalMs: 30_000,
  minGrowth: 5,
  /** A paused queue may be forgotten if it has grown in each third of this time. The samples reach no further back. */
  pausedGrowthMs: 15 * MINUTE_MS,

  /** The recent runs of a task are those of this time, or the last `recentRuns` if those are more. */
  recentMs: MINUTE_MS,
  recentRuns: 10,
  /** Older runs, and older deaths of workers, say nothing about the present. */
  staleMs: 15 * MINUTE_MS,
  /** Fewer runs show neither a problem nor what is usual. */
  minRuns: 5,
  /** Failures, retries and run times are unusual from this multiple of their usual level. */
  factor: 4,
  /** A smaller share of runs that fail or retry is never reported. */
  minShare: 0.2,
  /** These shares are reported whatever is usual. */
  maxShare: { failed: 0.5, retried: 0.9 },
  criticalShare: 0.9,
  /** Retries are meant to bridge short outages, so they count only if they go on for this long. */
  retryMs: 30_000,
  /** Calls that expire together after a restart, or that precede their task in a deploy, take less time than this. */
  dropMs: 30_000,
  /** A task has slowed down if this share of its runs has, each by at least `minSlowdownSeconds`. */
  slowShare: 0.8,
  minSlowdownSeconds: 0.5,
  /**
   * A run hangs after this time, if that is also this multiple of the p95 of the runs that are known. A call that retries
   * may block its `keepOrder` key for as long.
   */
  hungMs: MINUTE_MS,
  hungFactor: 20,

  /** A job's outcome is missing this long after its worker has reported it. */
  resultMs: 15_000,
  /** A worker's clock is wrong from this difference. Events that are only delayed differ by less. */
  wrongClockMs: 30_000,
  /** A worker keeps dying from this many deaths within `staleMs`. */
  crashes: 3,
  /**
   * A dead worker's message is abandoned after this time. Workers recover those of celeriac within 30 seconds, and check
   * for those of Python about every two minutes.
   */
  abandonedMs: 3 * MINUTE_MS,
  /** After calls were discarded, the time between two scans for open chords, and between two searches for their parts. */
  chordScanMs: 30_000,
  chordCheckMs: 10_000,
  /** A periodic task is overdue after this delay. It allows for clock skew, and for the interval of beat's reports. */
  overdueMs: MINUTE_MS,
  /** The clocks of beat and a worker may differ by this much. */
  clockSkewMs: 5000,
  /** Time that a stopped beat has to be replaced, unless an entry is overdue. */
  beatRestartMs: MINUTE_MS,
  /** A periodic task is duplicated if it arrives this many times in each of `duplicatePeriods` periods. */
  duplicates: [2, 3, 4],
  duplicatePeriods: 4,
  /** The share of its period by which a periodic call may be early or late, up to `clockSkewMs`. */
  jitterShare: 0.1,
  /** Beat reports a run up to this much later, and redbeat rounds a due time down by up to `dueRoundingMs`. */
  beatReportMs: 15_000,
  dueRoundingMs: 1000,

  /** A condition may have cleared between two readings that are further apart. */
  readingGapMs: 2 * MINUTE_MS,

  /** Further conditions of one kind share a row. */
  maxLost: 10,
  maxChords: 5,
} as const;
