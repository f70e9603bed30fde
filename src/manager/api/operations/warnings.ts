/** The route for the console's overview: the system's conditions, and the findings of `celeriac doctor` about its setup. */
import { ranked, type Condition } from '../../../operations/health/condition.ts';
import { deriveConditions } from '../../../operations/health/derive.ts';
import { runChecks } from '../../../operations/health/reading/checks.ts';
import { withoutCommands } from '../../../util/values/command-advice.ts';
import type { Finding } from '../context.ts';
import * as documents from '../documents.ts';
import { NoInput, operation } from './operation.ts';

/** The findings that concern tasks rather than the setup, with their next steps. */
const ADVICE: Partial<Record<Condition['kind'], string>> = {
  'abandoned-tasks': 'Start a celeriac worker, which requeues them',
  'dead-letters': 'Check their reasons, and requeue or discard them',
};

export const WARNING_OPERATIONS = [
  operation({
    id: 'listWarnings',
    path: '/cluster/warnings',
    summary: 'List the conditions of Redis, queues, tasks, workers and schedules, and the findings of celeriac doctor',
    input: NoInput,
    output: documents.WarningList,
    async handle({ app, health, examine }) {
      let findings: readonly Finding[] = [];
      // These are too costly for every scrape of the metrics.
      const checks = {
        events: async () => ({ withoutEvents: await health.workersWithoutEvents() }),
        async setup() {
          findings = await examine();
          return {};
        },
      };
      const [symptoms, more] = await Promise.all([health.symptoms('scan'), runChecks(checks, app.logger)]);
      const failedChecks = [symptoms, more].flatMap((each) => each.failedChecks ?? []);
      const derived = deriveConditions({ ...more, ...symptoms, failedChecks });
      const dropped = new Set(derived.flatMap(({ kind, subject }) => (kind === 'dropped-task' ? [subject] : [])));
      const conditions = [...derived, ...findings.map((finding) => conditionOf(finding, dropped))];
      return { warnings: health.onsets.record(ranked(conditions), Date.now()), redis: symptoms.servers ?? [] };
    },
  }),
];

/** @param dropped - the task names with a `dropped-task` condition. Their dead letters are not a second incident */
function conditionOf(
  { kind = 'other', unregistered, ...finding }: Finding,
  dropped: ReadonlySet<string | null>,
): Condition {
  const [next = null, affected = null] = [ADVICE[kind], finding.counts?.[0]?.count];
  const severity = next === null || unregistered?.every((name) => dropped.has(name)) === true ? 'info' : 'warning';
  const summary = withoutCommands(finding.text);
  return { kind, severity, subject: null, sinceMs: null, affected, summary, next, ...finding };
}
