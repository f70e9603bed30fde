/** Removes old reports. The beat sends this task daily. */
import { readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { app, REPORTS } from '../app.ts';

const DAY_MS = 24 * 60 * 60 * 1000;

export const removeOldReports = app.task('app.tasks.cleanup.remove_old_reports', async (days = 30) => {
  const files = (await readdir(REPORTS)).map((name) => join(REPORTS, name));
  const ages = await Promise.all(files.map(async (file) => Date.now() - (await stat(file)).mtimeMs));
  const old = files.filter((_file, index) => (ages[index] ?? 0) > days * DAY_MS);
  await Promise.all(old.map((file) => rm(file)));
  return old.length;
});
