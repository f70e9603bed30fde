/** Finds messages in `unacked` that no running worker is processing. */
import { Leases } from '../../broker/leases/leases.ts';
import type { BrokerSettings } from '../../broker/base/settings.ts';
import { waitingCount } from '../../operations/health/condition.ts';
import { THRESHOLDS } from '../../operations/health/thresholds.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { delays, type Finding } from './finding.ts';

export interface UnackedFacts {
  /**
   * The number of dead celeriac workers. They stopped renewing their registration in Redis so long ago that other
   * workers should have requeued their messages by now.
   */
  readonly deadWorkers: number;
  /** The number of messages in `unacked` that still belong to those dead workers. */
  readonly heldByDead: number;
  /**
   * The number of messages, taken by any worker, that have exceeded the visibility timeout and have not been requeued.
   */
  readonly overdue: number;
}

export async function unackedFacts(
  redis: RedisPort,
  { keys, visibilityTimeoutSeconds }: BrokerSettings,
): Promise<UnackedFacts> {
  const [now] = (await redis.command('TIME')) as [string, string];
  const graceSeconds = THRESHOLDS.abandonedMs / 1000;
  const cutoff = Number(now) - graceSeconds;
  const { leases } = await Leases.of(redis).read(keys);
  const dead = leases.filter(({ secondsLeft }) => secondsLeft <= -graceSeconds);
  const held = await redis.pipeline(dead.map(({ instance }) => ['ZCARD', keys.held(instance)] as const));
  // During an outage, live workers could not refresh the timestamps of their messages either.
  const isUndecided = leases.some(({ liveness }) => liveness === 'unknown');
  return {
    deadWorkers: dead.length,
    heldByDead: held.reduce<number>((sum, count) => sum + Number(count), 0),
    overdue: isUndecided
      ? 0
      : Number(await redis.command('ZCOUNT', keys.unackedIndex, '-inf', cutoff - visibilityTimeoutSeconds)),
  };
}

export function unackedFindings({ deadWorkers, heldByDead, overdue }: UnackedFacts): Finding[] {
  const total = heldByDead || overdue;
  if (total === 0) return [];
  const tasks = waitingCount(total, total === 1 ? 'task' : 'tasks', { problem: 'abandoned' });
  const [are, were, have] = total === 1 ? ['is', 'was', 'has'] : ['are', 'were', 'have'];
  const isHeld = heldByDead > 0;
  const summary = isHeld
    ? `${tasks.text} ${are} held by dead workers (${deadWorkers}), and no running worker is requeuing them`
    : `${tasks.text} ${were} taken longer ago than the visibility timeout, and ${have} not been requeued`;
  const fix = isHeld ? 'start a celeriac worker, or run celeriac recover' : 'start a worker to requeue them';
  return [{ ...delays(`${summary}: ${fix}`), kind: 'abandoned-tasks', subject: null, counts: [tasks], summary }];
}
