/** How a job's status is derived from its stored state. */
import { describe, expect, test } from '@jest/globals';
import { JOB_STATUSES, statusOf, type JobFacts } from '../../../../../src/features/jobs/store/format/status.ts';

const facts = (changes: Partial<JobFacts> = {}): JobFacts => ({
  isKnown: true,
  state: null,
  isStateCorrupt: false,
  isFlagged: false,
  isShelved: false,
  isMarkedPaused: false,
  isResumed: false,
  isStarted: false,
  metaStatus: null,
  etaMs: null,
  lost: null,
  ...changes,
});

const NOW = 1_000_000;

test.each([
  [{ state: null }, 'pending'],
  [{ state: 'RECEIVED' }, 'pending'],
  [{ state: 'STARTED' }, 'running'],
  [{ state: 'PROGRESS' }, 'running'],
  [{ state: 'RETRY' }, 'running'],
  [{ state: 'SOMETHING OF THE TASK' }, 'running'],
  [{ state: 'SUCCESS' }, 'completed'],
  [{ state: 'FAILURE' }, 'failed'],
  [{ state: 'REVOKED' }, 'cancelled'],
  [{ state: 'PAUSED' }, 'paused'],
  [{ state: 'PAUSED', isFlagged: false, isShelved: true }, 'paused'],
  [{ state: 'PROGRESS', isShelved: true, metaStatus: 'running' }, 'paused'],
  [{ state: 'PROGRESS', isShelved: true, metaStatus: 'paused' }, 'paused'],
  [{ state: null, isFlagged: true }, 'paused'],
  [{ state: 'RETRY', isFlagged: true }, 'paused'],
  [{ state: 'RETRY', isFlagged: true, isStarted: true }, 'running'],
  [{ state: 'RETRY', isFlagged: true, isStarted: true, lost: 'requeued' }, 'paused'],
  [{ state: 'PROGRESS', metaStatus: 'failed' }, 'running'],
  [{ state: 'PROGRESS', metaStatus: 'failed', unstoredEnd: 'failed' }, 'failed'],
  [{ state: 'STARTED', isFlagged: true }, 'running'],
  [{ state: 'SUCCESS', isFlagged: true }, 'completed'],
  [{ state: 'REVOKED', isMarkedPaused: true }, 'paused'],
  [{ state: 'REVOKED', isMarkedPaused: true, metaStatus: 'cancelled' }, 'cancelled'],
  [{ state: 'REVOKED', isMarkedPaused: true, isResumed: true }, 'resumed'],
  [{ state: 'PAUSED', isResumed: true }, 'resumed'],
  [{ state: null, etaMs: NOW + 1 }, 'scheduled'],
  [{ state: null, etaMs: NOW - 1 }, 'pending'],
  [{ state: null, etaMs: NOW + 1, isFlagged: true }, 'paused'],
  [{ state: null, metaStatus: 'completed' }, 'completed'],
  [{ state: null, metaStatus: 'cancelled' }, 'cancelled'],
  [{ state: 'STARTED', lost: 'requeued' }, 'pending'],
  [{ state: 'PROGRESS', lost: 'gone' }, 'failed'],
  [{ state: 'PROGRESS', lost: 'requeued', isFlagged: true }, 'paused'],
  [{ state: null, isStarted: true }, 'running'],
  [{ state: null, isStarted: true, isFlagged: true }, 'running'],
  [{ state: null, isStarted: true, lost: 'gone' }, 'failed'],
  [{ state: null, isStarted: true, metaStatus: 'completed' }, 'completed'],
  [{ isStateCorrupt: true }, 'failed'],
  [{ isStateCorrupt: true, metaStatus: 'completed' }, 'completed'],
] as [Partial<JobFacts>, string][])('a job with the stored state %j has the status %s', (changes, status) => {
  expect(statusOf(facts(changes), NOW)).toBe(status);
});

test('an unknown job has no status, even if a stale flag exists', () => {
  expect(statusOf(facts({ isKnown: false, isFlagged: true }), NOW)).toBeNull();
});

describe('statusOf', () => {
  const states = [
    null,
    'PENDING',
    'RECEIVED',
    'STARTED',
    'PROGRESS',
    'RETRY',
    'SUCCESS',
    'FAILURE',
    'REVOKED',
    'PAUSED',
    'REJECTED',
    'IGNORED',
    'X',
  ];
  const flags = [false, true];
  test('returns a status for every combination of inputs', () => {
    let count = 0;
    for (const state of states)
      for (const isFlagged of flags)
        for (const isShelved of flags)
          for (const isMarkedPaused of flags)
            for (const isResumed of flags)
              for (const isStarted of flags)
                for (const metaStatus of [null, ...JOB_STATUSES])
                  for (const lost of [null, 'requeued', 'gone'] as const) {
                    const given = {
                      state,
                      isFlagged,
                      isShelved,
                      isMarkedPaused,
                      isResumed,
                      isStarted,
                      metaStatus,
                      lost,
                    };
                    expect(JOB_STATUSES).toContain(statusOf(facts(given), NOW));
                    count += 1;
                  }
    expect(count).toBe(states.length * 32 * (JOB_STATUSES.length + 1) * 3);
  });
});
