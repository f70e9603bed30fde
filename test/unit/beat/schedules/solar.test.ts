import { describe, expect, test } from '@jest/globals';
import { solar } from '../../../../src/beat/schedules/solar.ts';

describe('a solar schedule', () => {
  test('finds the next sunrise after the polar night, where Celery fails', () => {
    const solstice = Date.parse('2026-12-21T12:00:00Z');
    const { isDue, nextSeconds } = solar('sunrise', 78.22, 15.65).isDue(solstice, solstice + 1000, {
      zone: 'UTC',
      deadlineSeconds: null,
    });
    expect(isDue).toBe(false);
    expect(new Date(solstice + nextSeconds * 1000).toISOString()).toMatch(/^2027-02-1\d/);
  });

  test.each([
    [() => solar('moonrise' as never, 0, 0), '"moonrise" is not one of the sun\'s events: dawn_astronomical, '],
    [() => solar('sunset', 91, 0), 'a latitude is from -89.8 to 89.8, not 91'],
    [() => solar('sunset', 0, 181), 'a longitude is from -180 to 180, not 181'],
    [() => solar('sunset', undefined as never, 0), 'not undefined'],
  ])('rejects invalid arguments: %s', (make, message) => {
    expect(make).toThrow(message);
  });
});
