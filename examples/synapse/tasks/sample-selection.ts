import { app } from '../app.ts';
import { pickBroken } from '../database/customers.ts';
import type { Finding } from '../rules.ts';

/** Samples a few customers for each violated rule, for manual review. */
export const intelligentSample = app.task(
  'app.tasks.sample_selection.intelligent_sample',
  async (report: Finding[], perRule: number) => {
    const broken = report.filter((finding) => finding.broken > 0);
    const picked = await Promise.all(broken.map(({ attribute, rule }) => pickBroken(attribute, rule, perRule)));
    return [...new Set(picked.flat())];
  },
);
