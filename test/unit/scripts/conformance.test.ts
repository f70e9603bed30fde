/** How Celery's test suite is split into parts, and how the results of a run are judged. */
import { describe, expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { script } from '../../support/scripts.ts';

const { cut, withoutLong } = await script('conformance/parts');
const { judge } = await script('conformance/verdict');
const { baselineOf } = await script('conformance/suite');

const result = (name: string, outcome = 'passed', seconds = 1) => ({ test: name, outcome, seconds, note: '' });

describe("the conformance suite's shards", () => {
  const { baseline } = baselineOf('5.7.0');

  test('contain each test once, in suite order', () => {
    const parts = cut(baseline, 4);
    const all = baseline.map(({ test: name }) => name);
    expect(parts.flat().toSorted()).toEqual(all.toSorted());
    for (const part of parts) expect(part).toEqual(all.filter((name) => part.includes(name)));
  });
  test('are balanced by duration, even if one test dominates', () => {
    expect(cut([result('a', 'passed', 9), ...'bcde'.split('').map((name) => result(name))], 2)).toEqual([
      ['a'],
      ['b', 'c', 'd', 'e'],
    ]);
  });
  test('can exclude the tests that take minutes', () => {
    const short = withoutLong(baseline);
    expect(short.length).toBeLessThan(baseline.length);
    expect(short.length).toBeGreaterThan(330);
  });
});

describe('the conformance verdict', () => {
  const baseline = [result('a'), result('b'), result('c', 'xfailed'), result('d', 'xpassed')];

  test('counts a failed test against celeriac only if it passes with a Python worker', () => {
    const results = [result('a', 'timeout'), result('b', 'xpassed'), result('c', 'failed'), result('d')];
    expect(judge(results, baseline)).toEqual({
      tally: { passed: 2, failed: 1, skipped: 1 },
      lost: [result('a', 'timeout')],
    });
  });
  test('skips excluded tests, and counts the failure of a test that is not in the baseline', () => {
    expect(judge([result('a', 'skipped'), result('new', 'error')], baseline).tally).toEqual({
      passed: 0,
      failed: 1,
      skipped: 1,
    });
  });
});

test.each(['5.7.0', '5.6.3'])('every test excluded from the Celery %s suite has a reason', (version) => {
  const rows = readFileSync(baselineOf(version).excluded, 'utf8').trimEnd().split('\n').slice(1);
  expect(rows.length).toBeGreaterThan(3);
  expect(rows.filter((row) => !/^test_\w+\.py(::.+)?\t.{10,}$/.test(row))).toEqual([]);
});
