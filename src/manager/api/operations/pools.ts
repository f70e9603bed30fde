/** Reads a worker's pool from its `stats` reply, and resizes it. */
import { z } from 'zod';
import type { Celeriac } from '../../../app/app.ts';
import { InputError } from '../../../errors.ts';
import { pause } from '../../../util/async/sleep.ts';
import { objectOrEmpty } from '../../../util/values/objects.ts';
import { textOrNull } from '../../../util/values/text-or-null.ts';
import type * as documents from '../documents.ts';
import type { Source } from '../to-document.ts';
import { httpError } from '../problem.ts';
import { action } from './operation.ts';
import { numberOrNull, requestFrom, type Fields } from './replies.ts';

type Pool = Pick<Source<typeof documents.Worker>, 'pool' | 'concurrency' | 'poolSize' | 'autoscale' | 'canResize'>;

const size = z.int().max(10_000);
const Resize = z.strictObject({
  size: size.min(1).optional().describe('The new pool_size'),
  min: size.min(0).optional().describe('For a worker with autoscale; by default unchanged'),
  max: size.min(1).optional().describe('For a worker with autoscale; by default unchanged'),
});

/** How long to wait until a pool has its new size. Python's prefork pool starts processes every 5 seconds. */
const SETTLE_MS = 15_000;
const POLL_MS = 200;

/** The workers whose pools are being resized. The commands are relative, so two at once would add up. */
const resizing = new Set<string>();

export const RESIZE_POOL = action({
  id: 'resizePool',
  path: '/cluster/workers/{id}/pool',
  summary: "Change the size of a worker's pool, or its autoscale range, until the worker restarts",
  input: Resize,
  async handle({ app, id, input }) {
    if (resizing.has(id)) throw httpError(409, `the pool of ${id} is being resized: try again in a few seconds`);
    resizing.add(id);
    try {
      const pool = await readPool(app, id);
      if (pool === null) return null;
      if (pool.autoscale !== null) return await changeRange(app, id, pool.autoscale, input);
      return await changeSize(app, id, pool, input);
    } finally {
      resizing.delete(id);
    }
  },
});

export function poolOf(stats: unknown): Pool {
  const { pool, autoscaler, celeriac } = objectOrEmpty(stats);
  const { implementation, processes, 'max-concurrency': limit } = objectOrEmpty(pool);
  const name = textOrNull(implementation);
  // Python's prefork pool keeps reporting its initial size as `max-concurrency`, so count its processes instead.
  const isPythonPrefork = celeriac === undefined && name?.includes('prefork') === true && Array.isArray(processes);
  const poolSize = isPythonPrefork ? processes.length : numberOrNull(objectOrEmpty(celeriac)['pool_size']);
  const [min, max] = [numberOrNull(objectOrEmpty(autoscaler)['min']), numberOrNull(objectOrEmpty(autoscaler)['max'])];
  const autoscale = min === null || max === null ? null : { min, max };
  return {
    pool: name,
    concurrency: isPythonPrefork ? poolSize : numberOrNull(limit),
    poolSize,
    autoscale,
    canResize: autoscale !== null || (poolSize !== null && name?.includes('solo') !== true),
  };
}

async function readPool(app: Celeriac, node: string): Promise<Pool | null> {
  const stats = await requestFrom(app, node, 'stats');
  return stats === undefined ? null : poolOf(stats);
}

async function changeRange(
  app: Celeriac,
  node: string,
  current: NonNullable<Pool['autoscale']>,
  input: z.output<typeof Resize>,
): Promise<string> {
  if (input.size !== undefined || (input.min ?? input.max) === undefined)
    throw new InputError(`${node} scales its pool automatically: give min or max, and no size`);
  const { min = current.min, max = current.max } = input;
  if (min > max) throw new InputError(`min (${min}) must not be above max (${max})`);
  await command(app, node, 'autoscale', { max: input.max ?? null, min: input.min ?? null });
  const range = (await readPool(app, node))?.autoscale ?? { min, max };
  return `${node} now scales between ${range.min} and ${range.max}.`;
}

async function changeSize(app: Celeriac, node: string, pool: Pool, input: z.output<typeof Resize>): Promise<string> {
  const { size: wanted, min, max } = input;
  if (!pool.canResize || pool.poolSize === null)
    throw new InputError(
      `the pool of ${node} cannot be resized while it runs: restart it with another worker_concurrency`,
    );
  if (wanted === undefined || (min ?? max) !== undefined)
    throw new InputError(`${node} does not autoscale: give a size, and no min or max`);
  const change = wanted - pool.poolSize;
  if (change !== 0) await command(app, node, change > 0 ? 'pool_grow' : 'pool_shrink', { n: Math.abs(change) });
  for (const deadline = performance.now() + SETTLE_MS; performance.now() < deadline;) {
    if ((await readPool(app, node))?.poolSize === wanted) return `The pool of ${node} now has size ${wanted}.`;
    await pause(POLL_MS);
  }
  return `${node} has accepted the size ${wanted}, but its pool has not reached it yet.`;
}

/** Sends a command to one worker. @throws an error with status 409 unless the worker confirms it. */
async function command(app: Celeriac, node: string, name: string, args: Fields): Promise<void> {
  const reply = await requestFrom(app, node, name, args);
  if (reply === undefined) throw httpError(409, `${node} did not confirm the change: check its pool before you retry`);
  const { ok, error } = objectOrEmpty(reply);
  if (ok === undefined) throw httpError(409, `${node} refused the change, or made only a part of it: ${String(error)}`);
}
