/* `npm run lint` runs all static checks except the type checks. Exit codes: 0 passed, 1 failed. */
import { log } from '../bootstrap/log.mjs';
import { LINT, runStaticChecks } from './static-checks.mjs';

const { failed } = await runStaticChecks(log, { checks: LINT });
process.exitCode = failed === 0 ? 0 : 1;
