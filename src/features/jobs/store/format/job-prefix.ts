/**
 * The setting `celeriac_job_prefix`, which keeps the jobs of apps apart that share a database. It has no default beside a
 * `global_keyprefix`: that prefix would hide stored jobs and Python's pauses, and the empty one lets staging resume production's jobs.
 */
import type { ProgressValues } from '../../../../backend/progress.ts';
import { ConfigError } from '../../../../errors.ts';

/**
 * @param offered - `JobKeySettings.offeredPrefix`
 * @throws ConfigError if the app has not chosen a prefix, and `values` are shared with other apps
 */
export async function requireJobPrefix(offered: string | undefined, values: ProgressValues): Promise<void> {
  if (offered === undefined || (await values.isShared?.()) !== true) return;
  throw new ConfigError(
    'celeriac_job_prefix is not set, and global_keyprefix does not apply to jobs, steps and checkpoints. ' +
      `Set it to ${JSON.stringify(offered)} to keep them apart from those of other apps in this database. ` +
      'Set it to "" if this app has stored some already, or if a job manager in Python shares them',
  );
}
