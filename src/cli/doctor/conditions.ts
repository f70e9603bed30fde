/** Reports the conditions that Redis and the workers' replies show without a manager. */
import type { Celeriac } from '../../app/app.ts';
import { describeSchedule } from '../../beat/overview.ts';
import { Fleet } from '../../operations/base/fleet.ts';
import { withParts } from '../../operations/health/condition.ts';
import { deriveConditions } from '../../operations/health/derive.ts';
import { readBacklogs } from '../../operations/health/reading/backlogs.ts';
import { runChecks } from '../../operations/health/reading/checks.ts';
import { fleetPortsOf } from '../../operations/health/reading/ports.ts';
import type { ServerSymptoms } from '../../operations/health/symptoms.ts';
import { THRESHOLDS } from '../../operations/health/thresholds.ts';
import type { Finding } from './finding.ts';

/** @param canAsk - false if the broker has failed a check without which the workers cannot be asked */
export async function conditionFindings(
  app: Celeriac,
  { servers, canAsk }: { readonly servers: readonly ServerSymptoms[]; readonly canAsk: boolean },
  replyTimeoutSeconds: number,
): Promise<Finding[]> {
  const checks = {
    async queues() {
      const ports = fleetPortsOf(app);
      const fleet = await Fleet.open(ports, replyTimeoutSeconds);
      const backlogs = await readBacklogs(ports, fleet, await fleet.allQueues());
      return { backlogs, hasWorkers: (await fleet.queuesByNode()).size > 0 };
    },
    schedules: async () => ({ schedule: await describeSchedule(app, THRESHOLDS.overdueMs) }),
  };
  const symptoms = await runChecks(canAsk ? checks : {}, app.logger);
  return withParts(deriveConditions({ ...symptoms, servers })).map(({ cost, text, kind, subject, summary, counts }) => {
    return { cost, text, kind, subject, summary, ...(counts && { counts }) };
  });
}
