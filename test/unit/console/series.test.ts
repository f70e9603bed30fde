import { expect, test } from '@jest/globals';
import { axisStart, fitted, lastingRise } from '../../../src/console/series.ts';

const after = (unknown: number) => Array.from({ length: 60 }, (_, at) => (at < unknown ? null : 0));

test('a time axis starts at the first known value of any line, and keeps six points', () => {
  expect([[after(40), after(30)], [after(59)], [after(60)], [[]]].map(axisStart)).toEqual([30, 54, 0, 0]);
});

test.each([
  [[1, 1.2, null, 0.9, 5, null, 4], { at: 4, before: 1 }],
  [[1, 9, 1, 1, 3, 3], { at: 4, before: 1 }],
  [[1, 1, 9, 9, 1], null],
  [[1, 1.3, 1.6], null],
  [[null, 5], null],
])('the lasting rise of %j is %j', (values, rise) => {
  expect(lastingRise(values)).toEqual(rise);
});

test.each([
  [[null, null, 10, null, 50, null], { values: [10, null, 50], low: 10, high: 50 }],
  [[100, 99], { values: [100, 99], low: 79.5, high: 119.5 }],
  [[0, 0], { values: [0, 0], low: 0, high: 1 }],
  [[null, null], { values: [], low: 0, high: 1 }],
])('a sparkline fits %j as %j', (values, fit) => {
  expect(fitted(values)).toEqual(fit);
});
