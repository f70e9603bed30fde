import { expect, test } from '@jest/globals';
import type { Celeriac } from '../../../src/index.ts';
import { coverageOfStatistics } from '../../../src/manager/api/coverage.ts';

const coverage = { isRecording: true, hasEvents: true, failuresSinceMs: null, statistics: { sinceMs: 0, gaps: [] } };
const app = { history: { coverage: async () => coverage } } as unknown as Celeriac;

test.each([
  ['name', 1, 'task_send_sent_event', /^The name of 1 task is not known.* With task_send_sent_event, /u],
  ['rare-names', 3, 'celeriac_history_max_bytes', /leave out 3 tasks\. Raise celeriac_history_max_bytes /u],
])(
  'statistics count the tasks that they lack under "%s", and name the setting that helps',
  async (what, count, setting, text) => {
    const { missing } = await coverageOfStatistics(app, { fromMs: 0, needsEvents: true }, { wait: 0, [what]: count });
    expect(missing).toEqual([{ what, count, setting, text: expect.stringMatching(text) }]);
  },
);
