/** Slow checks of parts that seldom change run only in `npm run test:release`. test/release.json lists whole files. */
import { test } from '@jest/globals';

export const isReleaseRun = process.env['CELERIAC_TEST_RELEASE'] === 'true';

/** Defines a test that other runs skip. */
export const releaseTest = isReleaseRun ? test : test.skip;
