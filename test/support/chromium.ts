/** Finds the browser for the tests of the console and of Flower. */
import { script } from './scripts.ts';

const { which } = await script('bootstrap/run');

/** Undefined if there is no Chromium on the PATH. The browser tests are then skipped, except with CI=true. */
export const executablePath: string | undefined = which('chromium', 'chromium-browser', 'google-chrome');

if (executablePath === undefined && process.env['CI'] === 'true')
  throw new Error('CI=true requires the browser tests, but there is no Chromium on the PATH');
