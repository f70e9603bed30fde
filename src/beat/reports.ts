/**
 * Shares the state of a beat through Redis. The default scheduler keeps its last runs in a local file, which a manager
 * on another host cannot read. Celery has no counterpart.
 */
import { brokerSettings } from '../broker/base/settings.ts';
import type { CoreApp } from '../client/app.ts';
import { withUnlimitedRetries } from '../redis/base/options.ts';
import { openRedis } from '../redis/connection/connection.ts';
import { nowAndPeriodic } from '../util/async/periodic.ts';
import { withTimeout } from '../util/async/with-timeout.ts';
import { errorMessage } from '../util/values/error-message.ts';
import { isObjectNotArray, objectOrEmpty } from '../util/values/objects.ts';
import { jsonOrNull } from '../util/values/json-text.ts';
import { isTime } from './run.ts';
import type { EntryStatus } from './scheduler.ts';

export interface BeatReport {
  /** The name of the beat's app. Several apps can share a broker, each with its own beat. */
  readonly appName: string;
  readonly isRunning: boolean;
  /** Unix milliseconds, by the beat's clock. */
  readonly reportedAt: number;
  /** When the beat made its first report. Version 2.0 does not write it. */
  readonly startedAt?: number | undefined;
  readonly entries: readonly EntryStatus[];
}

const REPORT_SECONDS = 15;
/** A beat counts as stopped if it has not reported for this long. */
const ALIVE_SECONDS = 50;
/** Older reports are ignored, so that a beat that was retired is eventually forgotten. */
const KEEP_SECONDS = 7 * 86_400;
const STOP_MS = 500;

/** Reports now and periodically. Returns a function that reports the stop. Errors never affect the sending of tasks. */
export function startReporting(app: CoreApp, status: () => readonly EntryStatus[]): () => Promise<void> {
  const { target, connection, keys } = brokerSettings(app.config, 'write');
  const redis = openRedis(target, { ...withUnlimitedRetries(connection), holdsProcess: false });
  const aliveKey = keys.beatAlive(app.name);
  const startedAt = Date.now();
  const report = async (isRunning: boolean): Promise<unknown> =>
    redis.pipeline([
      ['HSET', keys.beats, app.name, JSON.stringify({ reportedAt: Date.now(), startedAt, entries: status() })],
      ['EXPIRE', keys.beats, KEEP_SECONDS],
      isRunning ? ['SET', aliveKey, '1', 'EX', ALIVE_SECONDS] : ['DEL', aliveKey],
    ]);
  const log = (error: unknown): void => app.logger.debug(`beat: cannot report its state: ${errorMessage(error)}`);
  const stopping = new AbortController();
  void nowAndPeriodic(REPORT_SECONDS, stopping.signal, () => report(true), log);
  return async () => {
    if (stopping.signal.aborted) return;
    stopping.abort();
    await withTimeout(STOP_MS, report(false).then(undefined, log));
    redis.destroy();
  };
}

/** Returns the latest report of each app's beat. Unreadable reports are omitted. */
export async function readReports(app: CoreApp): Promise<BeatReport[]> {
  const { keys } = brokerSettings(app.config, 'read');
  const pairs = (await app.broker.command('HGETALL', keys.beats)) as string[];
  const reports = pairs.map(async (appName, i) => {
    const report = i % 2 === 0 ? parse(pairs[i + 1] as string) : null;
    if (report === null || report.reportedAt < Date.now() - KEEP_SECONDS * 1000) return [];
    return [{ ...report, appName, isRunning: (await app.broker.command('EXISTS', keys.beatAlive(appName))) === 1 }];
  });
  return (await Promise.all(reports)).flat();
}

function parse(text: string): Pick<BeatReport, 'reportedAt' | 'startedAt' | 'entries'> | null {
  const { reportedAt, startedAt, entries } = objectOrEmpty(jsonOrNull(text));
  if (!isTime(reportedAt) || !Array.isArray(entries)) return null;
  return { reportedAt, startedAt: isTime(startedAt) ? startedAt : undefined, entries: entries.filter(isStatus) };
}

function isStatus(value: unknown): value is EntryStatus {
  return (
    isObjectNotArray(value) &&
    ['name', 'task', 'schedule'].every((field) => typeof value[field] === 'string') &&
    ['lastRunAt', 'dueAt'].every((field) => value[field] === null || isTime(value[field]))
  );
}
