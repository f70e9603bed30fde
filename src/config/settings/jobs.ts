/** Settings for jobs, checkpoints and job logs. */

import { count, nullable, text } from '../kinds.ts';
import { SECONDS, row } from '../row.ts';

export const JOBS = {
  celeriac_job_prefix: row(
    nullable(text),
    null,
    'Prefix of all keys of jobs, steps and checkpoints. With a global_keyprefix, outside a cluster, it is required (run/redis.md). It may be empty, also as a variable.',
  ),
  celeriac_job_meta_prefix: row(text, 'job:meta:', 'Key prefix for job metadata.'),
  celeriac_job_meta_expires: row(
    count(1),
    604_800,
    'How long job metadata is kept before the start and after the end.',
    SECONDS,
  ),
  celeriac_job_legacy_meta_prefix: row(
    text,
    'job_meta:',
    'A second key prefix for job metadata, which your own Python code may write. celeriac only reads these keys.',
  ),
  celeriac_job_pause_prefix: row(text, 'job:pause:', 'Key prefix for pause flags.'),
  celeriac_job_pause_expires: row(
    count(1),
    86_400,
    'How long a pause flag is kept while its job has not stopped yet.',
    SECONDS,
  ),
  celeriac_checkpoint_prefix: row(text, 'checkpoint:', 'Key prefix for checkpoints.'),
  celeriac_checkpoint_expires: row(
    count(1),
    86_400,
    'How long a checkpoint is kept after the last save. That of an unfinished job does not expire. Unless this is set, that of a failed job is kept as long as the job.',
    SECONDS,
  ),
  celeriac_job_log_prefix: row(text, 'job:log:', 'Key prefix for job logs.'),
  celeriac_job_log_expires: row(count(1), 604_800, 'How long the log of a job is kept after its last line.', SECONDS),
  celeriac_job_log_max_lines: row(count(1), 1_000, "How many lines of a job's log are kept."),
} as const;
