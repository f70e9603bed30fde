/** Helpers for tests that read the task history. */
import { brokerSettings } from '../../src/broker/base/settings.ts';
import { HistoryKeys } from '../../src/features/history/keys.ts';
import type { Celeriac } from '../../src/index.ts';
import { until } from './until.ts';

/**
 * Waits until a manager receives events. `isRecording` is true slightly earlier, because the recorder takes its lease
 * before it subscribes. Its first write comes after that.
 */
export function untilRecording(app: Celeriac): Promise<void> {
  const { recorder } = new HistoryKeys(brokerSettings(app.config, 'read').keys);
  return until('the manager to record', async () => Number(await app.broker.command('HGET', recorder, 'batch')) > 0);
}
