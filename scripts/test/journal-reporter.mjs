/* Jest's reporter that writes the journal (journal.mjs). */
import { stripVTControlCharacters } from 'node:util';
import { clock, note } from './journal.mjs';
import { tallyOfFile } from './tally.mjs';

/** How many lines of a failure the journal keeps. Jest's own report has the full text. */
const LINES = 12;

/** Matches stack frames in dependencies, such as Jest, and in anonymous code. */
const NOT_OURS = /^\s+at .*(?:node_modules|<anonymous>\))/;

/** @param {import('@jest/reporters').TestResult} result */
function firstFailure({ testResults, testExecError, failureMessage }) {
  const failed = testResults.find(({ status }) => status === 'failed');
  const text = failed
    ? `${failed.fullName}\n${failed.failureMessages[0] ?? ''}`
    : (testExecError?.message ?? failureMessage ?? undefined);
  const lines = stripVTControlCharacters(text ?? '')
    .trim()
    .split('\n');
  return (
    lines
      .filter((line) => !NOT_OURS.test(line))
      .slice(0, LINES)
      .join('\n') || undefined
  );
}

export default class JournalReporter {
  /** @param {import('@jest/reporters').Test} test */
  onTestFileStart({ path }) {
    note({ event: 'start', file: path, at: clock() });
  }

  /**
   * @param {import('@jest/reporters').Test} test
   * @param {import('@jest/reporters').TestResult} result
   */
  onTestFileResult({ path }, result) {
    const tally = tallyOfFile(result);
    const failure = tally.failed > 0 ? firstFailure(result) : undefined;
    const seconds = result.perfStats.runtime / 1000;
    note({ event: 'end', file: path, tally, seconds, ...(failure === undefined ? {} : { failure }) });
  }

  onRunComplete() {
    note({ event: 'complete' });
  }
}
