/**
 * Remote control commands that resize or restart the pool. Counterpart: pool_grow, pool_shrink, pool_restart and
 * autoscale of celery/worker/control.py, 5.6.3.
 */
import type { Autoscaler } from '../pool/base/autoscale.ts';
import type { Pool } from '../pool/base/pool.ts';
import { command, nok, ok, ANY_KWARGS, valueError, integerArgument, type CommandTable } from './command.ts';
import type { Uses } from '../gates/components.ts';

export interface PoolCommandPorts extends Uses<'pool' | 'config' | 'logger'> {
  /** Undefined unless the worker was started with --autoscale. */
  readonly autoscaler: Autoscaler | undefined;
}

export function poolCommands({ pool, config, logger, autoscaler }: PoolCommandPorts): CommandTable {
  const resize = (
    name: 'pool_grow' | 'pool_shrink',
    change: (n: number) => void,
    done: string,
    wrongType?: (type: string) => string,
  ) =>
    command(name, ['n?', ANY_KWARGS], ({ n }) => {
      if (autoscaler !== undefined)
        return nok(`${name} is not supported with autoscale. Adjust autoscale range instead.`);
      change(integerArgument(n, 1, wrongType));
      return ok(done);
    });
  return {
    pool_grow: resize('pool_grow', (n) => void pool.grow(n), 'pool will grow'),
    pool_shrink: resize(
      'pool_shrink',
      (n) => shrink(pool, n),
      'pool will shrink',
      (type) => `unsupported operand type(s) for -: '${type}' and 'int'`,
    ),
    pool_restart: command('pool_restart', ['modules?', 'reload?', 'reloader?', ANY_KWARGS], async () => {
      if (!config.workerPoolRestarts) throw valueError('Pool restarts not enabled');
      const restarted = pool.restart();
      restarted.catch((error: unknown) => logger.error('The pool could not be restarted', { error }));
      // Reply without waiting for the restart, which lasts until the running tasks have finished. But wait one event
      // loop iteration: a pool that does not support restarts rejects at once, and the reply should report that error.
      await Promise.race([restarted, new Promise((resolve) => setImmediate(resolve))]);
      return ok('reload started');
    }),
    autoscale: command('autoscale', ['max?', 'min?'], ({ max, min }) => {
      if (autoscaler === undefined) throw valueError('Autoscale not enabled');
      const now = autoscaler.update({ ...optionalBound('max', max), ...optionalBound('min', min) });
      return ok(`autoscale now max=${now.max} min=${now.min}`);
    }),
  };
}

/** @throws ValueError if the pool cannot shrink by `n`, as in Celery. */
function shrink(pool: Pool, n: number): void {
  try {
    pool.shrink(n);
  } catch (error) {
    throw error instanceof RangeError ? valueError(error.message) : error;
  }
}

function optionalBound(name: 'max' | 'min', value: unknown): { readonly max?: number; readonly min?: number } {
  return value === undefined || value === null ? {} : { [name]: integerArgument(value, 0) };
}
