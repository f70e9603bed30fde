/** Remote control commands that inspect and change the limits shared by all workers. Celery has no equivalent. */
import { ConfigError } from '../../../errors.ts';
import type { LimitConfig } from '../limits/limit-config.ts';
import { pyRepr } from '../../../protocol/values/python-repr.ts';
import { nearestName } from '../../../util/values/nearest.ts';
import { keyName } from '../../../tasks/arguments/key-text.ts';
import { parseLimitConfig } from '../limits/options.ts';
import { command, nok, ok, ANY_KWARGS, valueError, type CommandTable } from '../../../worker/control/command.ts';
import type { Parts } from '../../../worker/parts.ts';

type Ports = Pick<Parts, 'channel' | 'broker' | 'logger' | 'app' | 'types'>;

export function sharedLimitCommands({ channel, broker, logger, app, types }: Ports): CommandTable {
  const { keys } = broker;
  return {
    limits: command('limits', [ANY_KWARGS], async () => {
      const { inspectLimits } = await import('../limits/inspect-limits.ts');
      const { takenKeys } = await import('../unique/uniques.ts');
      const { isStaleLimit } = await import('./stale-limits.ts');
      const queueLimits = new Map(Object.entries(app.config.celeriacQueueLimits));
      const limits = await inspectLimits(channel.redis, keys, channel.queues, (name) =>
        isStaleLimit(name, types, queueLimits),
      );
      return { ...limits, ...(await takenKeys(channel.redis, keys)) };
    }),
    limit: command('limit', ['name', 'what', 'value?', ANY_KWARGS], async ({ name, what, value }) => {
      if (typeof name !== 'string') throw valueError(`name must be the name of a limit, not ${pyRepr(name)}`);
      const change = changeOf(what, value);
      const { changeLimitConfig, limitNames } = await import('../limits/limit-config.ts');
      if (!(await changeLimitConfig(channel.redis, keys, channel.queues, keyName(name), change))) {
        const nearest = nearestName(name, (await limitNames(channel.redis, keys)).map(decodeURIComponent));
        return nok(nearest === null ? 'unknown limit' : `unknown limit (did you mean ${pyRepr(nearest)}?)`);
      }
      const description =
        change === null ? 'as the code says' : `${String(what)} ${change.rate ?? change.concurrency ?? 'none'}`;
      logger.info(`Limit ${name} over all workers: ${description}`);
      return ok(`limit ${name}: ${description}`);
    }),
  };
}

/**
 * Parses the arguments of the `limit` command. Returns null for `reset`, which restores the limit defined in the code.
 */
function changeOf(
  what: unknown,
  value: unknown,
): { [Part in keyof LimitConfig]: LimitConfig[Part] | undefined } | null {
  if (what === 'reset') return null;
  if (what !== 'rate' && what !== 'concurrency')
    throw valueError(`what must be 'rate', 'concurrency' or 'reset', not ${pyRepr(what)}`);
  const isNone = value === undefined || value === null || value === 'none';
  if (isNone && what === 'concurrency') return { concurrency: undefined };
  if (isNone) return { rate: undefined, interval: undefined, tolerance: undefined };
  const given = what === 'concurrency' && typeof value === 'string' && /^-?\d+$/u.test(value) ? Number(value) : value;
  try {
    return parseLimitConfig('limit', { [what]: given });
  } catch (error) {
    throw error instanceof ConfigError ? valueError(error.message) : error;
  }
}
