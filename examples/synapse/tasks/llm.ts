import { app } from '../app.ts';
import { summarize } from '../language-model/client.ts';
import type { Finding } from '../rules.ts';

/** Summarizes the report in prose. */
export const summarizeReport = app.task('app.tasks.llm.summarize_report', { bind: true }, (task, report: Finding[]) =>
  summarize(report, task.signal),
);
