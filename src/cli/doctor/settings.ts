/** Finds settings that are valid but often behave differently than users expect. */
import type { Config } from '../../config/config.ts';
import { canCompress } from '../../protocol/compression/compression.ts';
import type { RedisTarget } from '../../redis/address/url.ts';
import type { TaskDefinition } from '../../tasks/task.ts';
import { delays, surprises, type Finding } from './finding.ts';

export interface SettingsFacts {
  readonly config: Config;
  /** The settings warnings that long-running commands, such as `worker`, log at startup. */
  readonly warnings: readonly string[];
  /** The app's tasks, excluding the built-in `celery.*` tasks. */
  readonly tasks: readonly TaskDefinition[];
  /** True if the result backend is Redis. With another one, a job runs as a plain task. */
  readonly storesJobs: boolean;
  readonly visibilityTimeoutSeconds: number;
}

const MAX_NAMES = 3;

export function settingsFindings(facts: SettingsFacts): Finding[] {
  const { config, warnings, tasks, storesJobs, visibilityTimeoutSeconds } = facts;
  const acksLate = ({ options }: TaskDefinition): boolean =>
    options.acksLate ?? ((options.job === true && storesJobs) || config.taskAcksLate);
  const early = tasks.filter((task) => !acksLate(task)).map(({ name }) => name);
  const findings = warnings.map((warning) => surprises(warning));
  if (early.length > 0) {
    const names = `${early.slice(0, MAX_NAMES).join(', ')}${early.length > MAX_NAMES ? ' ...' : ''}`;
    findings.push(
      surprises(
        `A task does not run again if its worker is killed while it runs, unless it is a job or has acksLate: enable that for tasks that can safely run twice. Without it: ${names} (${early.length} of ${tasks.length})`,
      ),
    );
  }
  if (early.length === tasks.length) return findings;
  const prefetch = config.workerDisablePrefetch ? 1 : config.workerPrefetchMultiplier;
  if (prefetch !== 1) {
    findings.push(
      delays(
        `With late acknowledgment a worker may hold ${prefetch === 0 ? 'any number of tasks' : `${prefetch} tasks per slot`}, which wait behind long-running tasks: set worker_prefetch_multiplier to 1`,
      ),
    );
  }
  if ((config.taskTimeLimit ?? 0) > visibilityTimeoutSeconds) {
    findings.push(
      surprises(
        `task_time_limit (${config.taskTimeLimit} s) is longer than the visibility timeout (${visibilityTimeoutSeconds} s), after which Python workers run a late-acknowledged task again: raise visibility_timeout in broker_transport_options`,
      ),
    );
  }
  return findings;
}

/** @param results - the result backend if it is Redis. Other backends do not compress. */
export function compressionFindings({ resultCompression: name }: Config, results: RedisTarget | null): Finding[] {
  if (name === null || !canCompress(name) || results === null || results.query.readsText) return [];
  return [
    surprises(
      `result_compression is ${name}, and Celery before 5.7 cannot read compressed results: remove the setting unless all Python programs, including Flower, have Celery 5.7 or later`,
    ),
  ];
}
