import { afterEach, expect, jest, test } from '@jest/globals';
import { ShutdownSaves } from '../../../../../../src/features/jobs/run/lists/shutdown-saves.ts';

afterEach(() => void jest.restoreAllMocks());

test.each([
  { itemMs: 100, saveMs: 10, isCold: false, expected: 100 },
  { itemMs: 9, saveMs: 10, isCold: false, expected: 10 },
  { itemMs: 1, saveMs: 100, isCold: false, expected: 1 },
  { itemMs: 1, saveMs: 100, isCold: true, expected: 100 },
])(
  '100 items of $itemMs ms get $expected saves of $saveMs ms (cold: $isCold)',
  async ({ itemMs, saveMs, isCold, expected }) => {
    let [now, count] = [0, 0];
    jest.spyOn(performance, 'now').mockImplementation(() => now);
    const save = async (): Promise<void> => {
      now += saveMs;
      count += 1;
    };
    const saves = new ShutdownSaves(
      { hasBegun: true, isCold, loops: new Set() },
      { save, saved: () => Promise.resolve() },
    );
    for (let item = 0; item < 100; item += 1) {
      now += itemMs;
      saves.hasUnsavedItems = true;
      await saves.saveIfDue(true);
    }
    expect(count).toBe(expected);
  },
);
