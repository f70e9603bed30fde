/** Generates rules for each attribute, counts the rows that violate them, and writes a report. */
import { APIConnectionError, InternalServerError, RateLimitError } from 'openai';
import { app } from '../app.ts';
import { countBroken, profileOf, rulesOf, saveRules } from '../database/customers.ts';
import { suggestRules } from '../language-model/client.ts';
import type { Finding } from '../rules.ts';

/**
 * A job. After a pause, a timeout or a failure, it resumes at the first attribute that has no rules yet.
 * Python's job manager reads that position, so the list is outside any step, and not in `task.each`.
 */
export const generateRules = app.job(
  'app.tasks.data_profiling.generate_rules',
  {
    autoretryFor: [APIConnectionError, InternalServerError, RateLimitError],
    retryBackoff: true,
    maxRetries: 10,
    circuitBreaker: { failures: 2, resetAfter: 2 },
  },
  async (task, versionId: string, attributes: string[]) =>
    task.processWithCheckpoints(
      attributes,
      async (attribute) => {
        // A retry does not scan the table again, or pay for an answer that it already has.
        const profile = await task.step(`profile ${attribute}`, () => profileOf(attribute));
        const rules = await task.step(`suggest ${attribute}`, async () => {
          await task.throttle('language-model', '4/s'); // shared by all workers
          return suggestRules(profile, task.signal);
        });
        await saveRules(versionId, attribute, rules);
        task.log.info(`${rules.length} rules for ${attribute}`);
      },
      { every: 1 },
    ),
);

export const executeRules = app.task(
  'app.tasks.data_profiling.execute_rules',
  async (versionId: string, attribute: string): Promise<Finding[]> => {
    const rules = await rulesOf(versionId, attribute);
    return Promise.all(rules.map(async (rule) => ({ attribute, rule, broken: await countBroken(attribute, rule) })));
  },
);

/** Receives the findings of `execute_rules` for each attribute. */
export const generateReport = app.task('app.tasks.data_profiling.generate_report', (findings: Finding[][]) =>
  findings.flat().sort((one, other) => other.broken - one.broken),
);
