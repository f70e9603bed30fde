/*
 * The static suite: checks types, lint, formatting, layers and container files. Each check counts as one test.
 */
import { availableParallelism } from 'node:os';
import { reasonOf, secondsSince } from '../bootstrap/log.mjs';
import { inCache, inRoot, TSC } from '../bootstrap/paths.mjs';
import { CommandError, run } from '../bootstrap/run.mjs';

/** @param {...string} parts */
const tool = (...parts) => inRoot('node_modules', ...parts);

/** The exit code of a check whose tool is not available on this machine. */
const TOOL_MISSING = 77;

// These dclint rules enforce a fixed order, but the Compose file is ordered for reading.
const UNSORTED = ['service-keys-order', 'services-alphabetical-order', 'top-level-properties-order'];

// The examples need their own packages: test/interop/examples/static.long.test.ts installs them, and lints them.
const NOT_LINTED = ['test/fixtures/**', 'examples/**/*.ts', 'test/interop/examples/**'];

// prettier-ignore
const CHECKS = [
  { name: 'types (tsc)', args: [TSC, '--noEmit', '--project', 'tsconfig.json', '--incremental', '--tsBuildInfoFile', inCache('types.tsbuildinfo')] },
  { name: 'types of the console (tsc)', args: [TSC, '--noEmit', '--project', 'src/console'] },
  { name: 'lint (oxlint)', args: [tool('oxlint', 'bin', 'oxlint'), '--deny-warnings', ...NOT_LINTED.flatMap((pattern) => ['--ignore-pattern', pattern])] },
  { name: 'format (oxfmt)', args: [tool('oxfmt', 'bin', 'oxfmt'), '--check'] },
  { name: 'layers (dependency-cruiser)', args: [tool('dependency-cruiser', 'bin', 'dependency-cruiser.mjs'), '--config', '.dependency-cruiser.cjs', 'src'] },
  { name: 'Lua (luacheck)', args: ['scripts/test/lint-lua.mjs'] },
  { name: 'Compose file (dclint)', args: [tool('dclint', 'bin', 'dclint.cjs'), 'docker-compose.yml', '--max-warnings', '0', ...UNSORTED.flatMap((rule) => ['--disable-rule', rule])] },
  ...['Dockerfile', 'flower.Dockerfile'].map((file) => ({ name: `${file} (dockerfile-utils)`, args: [tool('dockerfile-utils', 'bin', 'dockerfile-utils'), 'lint', file] })),
];

/** All checks except the type checks. */
export const LINT = CHECKS.filter(({ name }) => !name.startsWith('types'));

/**
 * @param {import('../bootstrap/log.mjs').Log} log
 * @param {{ checks?: typeof CHECKS, lowPriority?: boolean }} options - `lowPriority`: tests that run beside the checks
 *   get the cores first
 * @returns {Promise<import('./tally.mjs').Tally>}
 */
export async function runStaticChecks(log, { checks = CHECKS, lowPriority = false }) {
  const waiting = [...checks];
  let [passed, skipped] = [0, 0];
  const next = async () => {
    for (let check; (check = waiting.shift());) {
      const startedAt = performance.now();
      try {
        await run(process.execPath, check.args, { cwd: inRoot(), limitMs: 3_600_000, lowPriority });
        passed += 1;
        log.step('static', `ok      ${check.name} (${secondsSince(startedAt)})`);
      } catch (error) {
        const output = error instanceof CommandError ? `${error.stdout}${error.stderr}`.trim() : '';
        const isSkipped = error instanceof CommandError && error.code === TOOL_MISSING;
        if (isSkipped) skipped += 1;
        log.step('static', `${isSkipped ? 'skipped' : 'FAILED '} ${check.name}\n${output || reasonOf(error)}`);
      }
    }
  };
  await Promise.all(Array.from({ length: availableParallelism() }, next));
  return { passed, failed: checks.length - passed - skipped, skipped };
}
