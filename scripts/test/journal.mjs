/*
 * The journal of a Jest run: a file with one JSON line per event. If Jest hangs or dies without a report, the journal
 * shows which test files had finished and which were running.
 */

/**
 * @typedef {{ tally: import('./tally.mjs').Tally, failure?: string, seconds?: number }} FileResult
 *   `failure`: the text of the first failure
 * @typedef {{ event: 'start', file: string, at: number } | ({ event: 'end', file: string } & FileResult) | { event: 'complete' }} Entry
 * @typedef {{ ended: Map<string, FileResult>, running: Map<string, number>, isComplete: boolean }} Journal
 *   `running`: each file's start time, by `clock`
 */

/** The environment variable that passes the journal's path to the reporter. */
export const JOURNAL = 'CELERIAC_TEST_JOURNAL';

/** Returns milliseconds on the monotonic clock that all processes of a machine share. */
export const clock = () => Number(process.hrtime.bigint() / 1_000_000n);

/**
 * @param {string} text
 * @returns {Journal}
 */
export function readJournal(text) {
  /** @type {Journal} */
  const journal = { ended: new Map(), running: new Map(), isComplete: false };
  // The text after the last line break is empty, or a line that is still being written.
  for (const line of text.split('\n').slice(0, -1)) {
    const entry = /** @type {Entry} */ (JSON.parse(line));
    if (entry.event === 'complete') journal.isComplete = true;
    else if (entry.event === 'start') journal.running.set(entry.file, entry.at);
    else {
      const { file, tally, failure, seconds } = entry;
      journal.running.delete(file);
      journal.ended.set(file, {
        tally,
        ...(failure !== undefined && { failure }),
        ...(seconds !== undefined && { seconds }),
      });
    }
  }
  return journal;
}
