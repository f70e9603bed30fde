/** Messages that were taken and that nobody has in hand any more. */
import type { BrokerSettings } from '../../broker/base/settings.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { delays, type Finding } from './finding.ts';

export interface UnackedFacts {
  /** celeriac workers whose lease has run out, and that others should have recovered. */
  readonly deadWorkers: number;
  /** What they hold. */
  readonly heldByDead: number;
  /** Messages taken longer ago than the visibility timeout, by whomever, and not put back. */
  readonly overdue: number;
}

/** Living workers look for dead ones every half minute, and for what Python members left about every two. */
const PATIENCE_SECONDS = 180;

export async function unackedFacts(
  redis: RedisPort,
  { keys, visibilityTimeoutSeconds }: BrokerSettings,
): Promise<UnackedFacts> {
  const [now] = (await redis.command('TIME')) as [string, string];
  const latest = Number(now) - PATIENCE_SECONDS;
  const dead = (await redis.command('ZRANGEBYSCORE', keys.members, '-inf', latest)) as string[];
  const held = await redis.pipeline(dead.map((member) => ['ZCARD', keys.held(member)] as const));
  return {
    deadWorkers: dead.length,
    heldByDead: held.reduce<number>((sum, count) => sum + Number(count), 0),
    overdue: Number(await redis.command('ZCOUNT', keys.unackedIndex, '-inf', latest - visibilityTimeoutSeconds)),
  };
}

export function unackedFindings({ deadWorkers, heldByDead, overdue }: UnackedFacts): Finding[] {
  if (heldByDead > 0) {
    return [
      delays(
        `${heldByDead} tasks are held by dead workers (${deadWorkers}), and no living one puts them back: start a celeriac worker, or run celeriac recover`,
      ),
    ];
  }
  if (overdue === 0) return [];
  return [
    delays(
      `${overdue} tasks were taken longer ago than the visibility timeout, and nobody has put them back: start a worker, which does`,
    ),
  ];
}
