/** The task options of admission. Their public types are in src/tasks/options. */
import { ConfigError } from '../../errors.ts';
import { hasKeyNames } from '../../tasks/arguments/argument-key.ts';
import type { PythonLock, UniqueOptions } from '../../tasks/options/feature-types.ts';
import { flag, listOf, text, type OptionRows, type Validator } from '../../tasks/options/row.ts';
import { nearestOption } from '../../util/values/nearest.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { checkBy, checkLimits } from './limits/options.ts';

export const ADMISSION_OPTIONS: OptionRows = {
  limits: {
    expected: "an object such as { concurrency: 5, by: 'tenant_id' }",
    fits: isObjectNotArray,
    skipsBuiltins: true,
    by: ({ limits }) => limits?.by,
    check(where, { limits, rateLimit }) {
      checkLimits(`${where}: limits`, limits);
      if (limits.rate !== undefined && rateLimit !== undefined && rateLimit !== null)
        throw new ConfigError(
          `${where}: rateLimit applies per worker and limits.rate to all workers; set only one of them`,
        );
    },
  },
  unique: {
    expected: "an object such as { by: 'order_id' }",
    fits: isObjectNotArray,
    skipsBuiltins: true,
    by: ({ unique }) => unique?.by,
    needsBy: true,
    check: (where, { unique = {}, ignoreResult }) => checkUnique(`${where}: unique`, unique, ignoreResult === true),
  },
  pythonLock: {
    expected: "{ library: 'celery-once' or 'celery-singleton', params, keys, unlockBeforeRun, keyPrefix }",
    fits: isObjectNotArray,
    fields: {
      library: {
        expected: "'celery-once' or 'celery-singleton'",
        fits: (value) => value === 'celery-once' || value === 'celery-singleton',
      },
      params: listOf('a list of parameter names', text.fits),
      keys: listOf('a list of parameter names', text.fits),
      unlockBeforeRun: flag,
      keyPrefix: text,
    } satisfies Record<keyof PythonLock, Validator>,
    required: 'library',
    isForPythonTasks: true,
  },
};

const UNIQUE_CHOICES = {
  until: ['done', 'started'],
  onDuplicate: ['skip', 'join', 'after'],
  onBadKey: ['run', 'fail'],
} as const;
const UNIQUE_OPTIONS = ['by', ...Object.keys(UNIQUE_CHOICES)];

/** @param where - the prefix for error messages, such as `task "imports.run": unique`. @throws ConfigError */
function checkUnique(where: string, unique: UniqueOptions, ignoresResult: boolean): void {
  const fail = (why: string): never => {
    throw new ConfigError(`${where}${why}`);
  };
  for (const option of Object.keys(unique)) {
    if (UNIQUE_OPTIONS.includes(option)) continue;
    const nearest = nearestOption(option, UNIQUE_OPTIONS);
    fail(
      ` has no option "${option}" (${nearest === null ? `known are ${UNIQUE_OPTIONS.join(', ')}` : `did you mean "${nearest}"?`})`,
    );
  }
  const { by, onBadKey, onDuplicate } = unique;
  checkBy(`${where}.by`, by);
  for (const [option, choices] of Object.entries(UNIQUE_CHOICES)) {
    const value = unique[option as keyof typeof UNIQUE_CHOICES];
    if (value !== undefined && !(choices as readonly unknown[]).includes(value))
      fail(`.${option} must be ${choices.map((choice) => `'${choice}'`).join(' or ')}`);
  }
  if (onBadKey !== undefined && !hasKeyNames(by)) fail('.onBadKey has no effect without "by"');
  if (onDuplicate === 'join' && ignoresResult)
    fail(".onDuplicate 'join' needs the other task's result, so it cannot be combined with ignoreResult");
}
