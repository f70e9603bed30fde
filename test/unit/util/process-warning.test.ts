/** Mistakes that are found where no logger is at hand cause one process warning, and change no outcome. */
import { beforeEach, expect, jest, test } from '@jest/globals';
import { crontab } from '../../../src/beat/schedules/crontab.ts';
import { checkedOptions } from '../../../src/protocol/call-options.ts';

let warnings: unknown[];
beforeEach(() => {
  warnings = [];
  jest.spyOn(process, 'emitWarning').mockImplementation((text) => void warnings.push(text));
});

test.each(['1800', '3600', '7200', '2592000'])('expires: "%s" means seconds', (expires) => {
  expect([checkedOptions({ expires }), warnings]).toEqual([{ expires: Number(expires) }, []]);
});

test('an expires that may be a year stays one', () => {
  for (const expires of ['2029', '2030']) expect(checkedOptions({ expires })).toEqual({ expires });
  expect(warnings).toEqual([expect.stringContaining('a date in the year 2029')]);
});

test('a crontab with numbers instead of an object runs every minute', () => {
  expect(Reflect.apply(crontab, undefined, [0, 9])).toEqual(crontab());
  expect(warnings).toEqual([expect.stringContaining('runs every minute')]);
});
