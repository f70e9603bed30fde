/**
 * Remote control commands that change a task's rate limit and time limits. Counterpart: rate_limit, time_limit of
 * celery/worker/control.py, 5.6.3.
 */
import { ConfigError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import { exceptionRepr, PythonError, toWireException } from '../../protocol/exceptions.ts';
import { pyRepr } from '../../protocol/values/python-repr.ts';
import { Decimal } from '../../protocol/values/typed-values.ts';
import { parseRate } from '../../tasks/context/rate.ts';
import type { RateLimits } from '../gates/rate-limits.ts';
import type { Pool } from '../pool/base/pool.ts';
import { timeLimitsOf } from '../pool/base/time-limits.ts';
import type { WorkerState } from '../request/state.ts';
import type { TaskType } from '../request/task-type.ts';
import { command, isTruthy, nok, ok, ANY_KWARGS, valueError, type CommandTable } from './command.ts';
import { keyOf, pyTypeName, typeError } from './python-types.ts';

export interface LimitPorts {
  readonly rateLimits: RateLimits;
  readonly types: ReadonlyMap<string, TaskType>;
  /** Provides the requests that are currently running. */
  readonly state: Pick<WorkerState, 'active'>;
  readonly pool: Pick<Pool, 'setTimeLimits'>;
  readonly logger: Logger;
}

export function limitCommands({ rateLimits, types, state, pool, logger }: LimitPorts): CommandTable {
  const find = (name: unknown, what: string): TaskType | undefined => {
    const type = types.get(keyOf(name) as string);
    if (type === undefined) logger.error(`${what} attempt for unknown task ${String(name)}`);
    return type;
  };
  return {
    rate_limit: command(
      'rate_limit',
      ['task_name', 'rate_limit', ANY_KWARGS],
      ({ task_name: name, rate_limit: given }) => {
        const rate = isTruthy(given) ? coerceNumber(given) : null;
        try {
          checkRate(rate);
        } catch (error) {
          if (!(error instanceof PythonError && error.excType === 'ValueError')) throw error;
          return nok(`Invalid rate limit string: ${exceptionRepr(toWireException(error))}`);
        }
        const type = find(name, 'Rate limit');
        if (type === undefined) return nok('unknown task');
        rateLimits.set(type.definition.name, rate);
        type.rateLimit = rate;
        if (rate === null) {
          logger.info(`Rate limits disabled for tasks of type ${type.definition.name}`);
          return ok('rate limit disabled successfully');
        }
        logger.info(`New rate limit for tasks of type ${type.definition.name}: ${rate as string | number}.`);
        return ok('new rate limit set successfully');
      },
    ),
    // Changes a task's time limits. Differs from Celery: the new limits also apply to calls that are already running,
    // unless their message sets its own limits. This lets an operator stop a runaway task.
    time_limit: command(
      'time_limit',
      ['task_name?', 'hard?', 'soft?', ANY_KWARGS],
      ({ task_name: name, hard, soft }) => {
        const type = find(name, 'Change time limit');
        if (type === undefined) return nok('unknown task');
        const limits = { hard: secondsOf('hard', hard), soft: secondsOf('soft', soft) };
        type.timeLimit = limits.hard;
        type.softTimeLimit = limits.soft;
        for (const request of state.active) {
          if (request.isRunning && request.type === type) pool.setTimeLimits(request, timeLimitsOf(request));
        }
        logger.info(
          `New time limits for tasks of type ${type.definition.name}: soft=${pyRepr(limits.soft)} hard=${pyRepr(limits.hard)}`,
        );
        return ok('time limits set successfully');
      },
    ),
  };
}

/**
 * Validates a rate limit. Throws the same errors as Celery's `rate` function, and also rejects rates that Celery
 * accepts but cannot use.
 */
function checkRate(rate: unknown): void {
  if (typeof rate === 'string' && rate !== '') {
    const [count = '', modifier = ''] = rate.split(/\/(.*)/su);
    if (!['', 's', 'm', 'h'].includes(modifier)) throw new PythonError('KeyError', [modifier]);
    if (!/^\s*[-+]?(?:\d[\d_]*(?:\.\d*)?|\.\d+)(?:e[-+]?\d+)?\s*$/iu.test(count))
      throw valueError(`could not convert string to float: ${pyRepr(count)}`);
  }
  if (rate !== null && typeof rate !== 'string' && typeof rate !== 'number')
    throw typeError(`float() argument must be a string or a real number, not '${pyTypeName(rate)}'`);
  try {
    parseRate(rate);
  } catch (error) {
    throw error instanceof ConfigError ? valueError(error.message) : error;
  }
}

/** Converts booleans and Decimals, which Python treats as numbers, to a number. Returns other values unchanged. */
function coerceNumber(value: unknown): unknown {
  return typeof value === 'boolean' || value instanceof Decimal ? Number(value) : value;
}

/**
 * Parses a time limit. None and 0 mean no limit, and numeric strings are accepted. Throws for invalid values, whereas
 * Celery accepts any value and fails when a task starts.
 */
function secondsOf(name: string, value: unknown): number | null {
  const seconds = typeof value === 'string' && value.trim() !== '' ? Number(value) : coerceNumber(value);
  if (!isTruthy(seconds) && !Number.isNaN(seconds)) return null;
  if (typeof seconds === 'number' && Number.isFinite(seconds) && seconds > 0) return seconds;
  throw valueError(`${name} must be a number of seconds, not ${pyRepr(value)}`);
}
