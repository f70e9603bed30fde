/*
 * The journal of a Jest run: a file with one JSON line per event. If Jest hangs or dies without a report, the journal
 * shows which test files had finished and which were running.
 */
import { appendFileSync } from 'node:fs';

/**
 * @typedef {{ tally: import('./tally.mjs').Tally, failure?: string, seconds?: number, cpuSeconds?: number }} FileResult
 *   `failure`: the text of the first failure
 * @typedef {{ event: 'start', file: string, at: number } | ({ event: 'end', file: string } & FileResult)
 *   | { event: 'cpu', file: string, cpuSeconds: number } | { event: 'complete' }} Entry
 * @typedef {{ ended: Map<string, FileResult>, running: Map<string, number>, isComplete: boolean }} Journal
 *   `running`: each file's start time, by `clock`
 */

/** The environment variable that passes the journal's path to the reporter and to the tests' environment. */
export const JOURNAL = 'CELERIAC_TEST_JOURNAL';

/** Returns milliseconds on the monotonic clock that all processes of a machine share. */
export const clock = () => Number(process.hrtime.bigint() / 1_000_000n);

/**
 * Appends an entry, unless Jest runs without the test runner.
 * @param {Entry} entry
 */
export function note(entry) {
  const path = process.env[JOURNAL];
  if (path !== undefined) appendFileSync(path, `${JSON.stringify(entry)}\n`);
}

/**
 * @param {string} text
 * @returns {Journal}
 */
export function readJournal(text) {
  /** @type {Journal} */
  const journal = { ended: new Map(), running: new Map(), isComplete: false };
  /** @type {Map<string, number>} */
  const cpuTimes = new Map();
  // The text after the last line break is empty, or a line that is still being written.
  for (const line of text.split('\n').slice(0, -1)) {
    const entry = /** @type {Entry} */ (JSON.parse(line));
    if (entry.event === 'complete') journal.isComplete = true;
    else if (entry.event === 'start') journal.running.set(entry.file, entry.at);
    else if (entry.event === 'cpu') cpuTimes.set(entry.file, entry.cpuSeconds);
    else {
      const { file, tally, failure, seconds } = entry;
      const cpuSeconds = cpuTimes.get(file);
      journal.running.delete(file);
      journal.ended.set(file, {
        tally,
        ...(failure !== undefined && { failure }),
        ...(seconds !== undefined && { seconds }),
        ...(cpuSeconds !== undefined && { cpuSeconds }),
      });
    }
  }
  return journal;
}
