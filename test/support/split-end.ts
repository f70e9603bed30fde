/** A job's outcome and its end are usually one write. They are two if a script cannot read the stored state. */
import { END } from '../../src/features/jobs/store/access/transition-scripts.ts';
import type { RedisPort } from '../../src/redis/base/port.ts';
import { calls, type Matcher } from './proxy.ts';

/** Stores STARTED with its keys sorted, as another program might. */
export function splitEnd(redis: Pick<RedisPort, 'command'>, id: string): Promise<unknown> {
  return redis.command(
    'SET',
    `celery-task-meta-${id}`,
    JSON.stringify({ result: null, status: 'STARTED', task_id: id }),
  );
}

/** Matches the end of a job whose outcome is stored already. */
export const closesRecord: Matcher = (command) =>
  calls(END)(command) && !command.some((word) => word.startsWith('finished '));
