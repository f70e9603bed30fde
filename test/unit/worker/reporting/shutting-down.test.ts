import { expect, test } from '@jest/globals';
import { signals } from '../../../../src/index.ts';
import { emitShuttingDown } from '../../../../src/worker/reporting/worker-signals.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';

let reported: number;
signals.workerShuttingDown.connect(({ exitcode }) => void (reported = exitcode));

test.each<['warm' | 'cold', string, number]>([
  ['warm', 'SIGTERM', 0],
  ['warm', 'SIGINT', 1],
  ['cold', 'SIGQUIT', 1],
  ['cold', 'SIGTERM', 1],
])("a %s shutdown by %s reports Celery's exit code %d", async (mode, sig, code) => {
  await emitShuttingDown({ nodename: 'w@h' } as never, mode, sig, keepingLogger());
  expect(reported).toBe(code);
});
