import { describe, expect, test } from '@jest/globals';
import { shouldStore } from '../../../src/backend/should-store.ts';

// Columns: the state, and whether it is stored by default, with ignoreResult, and with storeErrorsEvenIfIgnored too.
const TABLE: [string, boolean, boolean, boolean][] = [
  ['STARTED', true, false, false],
  ['SUCCESS', true, false, false],
  ['FAILURE', true, false, true],
  ['REVOKED', true, false, true],
  ['RETRY', true, false, true],
  ['PROGRESS', true, true, true],
  ['PENDING', false, false, false],
  ['RECEIVED', false, false, false],
  ['REJECTED', false, false, false],
  ['IGNORED', false, false, false],
];

describe('shouldStore', () => {
  test.each(TABLE)(
    'for %s returns %j by default, %j with ignoreResult, and %j if errors are stored anyway',
    (state, normally, ignored, errorsKept) => {
      expect(shouldStore(state, { ignoreResult: false, storeErrorsEvenIfIgnored: false })).toBe(normally);
      expect(shouldStore(state, { ignoreResult: false, storeErrorsEvenIfIgnored: true })).toBe(normally);
      expect(shouldStore(state, { ignoreResult: true, storeErrorsEvenIfIgnored: false })).toBe(ignored);
      expect(shouldStore(state, { ignoreResult: true, storeErrorsEvenIfIgnored: true })).toBe(errorsKept);
    },
  );
});
