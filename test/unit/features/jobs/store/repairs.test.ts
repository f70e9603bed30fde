import { expect, test } from '@jest/globals';
import { hasOutcome, nextRepair, type EndFacts } from '../../../../../src/features/jobs/store/lifecycle/repairs.ts';

type Facts = Partial<EndFacts>;

const QUEUED: EndFacts = {
  isKnown: true,
  state: null,
  isStateCorrupt: false,
  isFlagged: false,
  isShelved: false,
  isMarkedPaused: false,
  isResumed: false,
  isStarted: false,
  metaStatus: 'pending',
  etaMs: null,
  lost: null,
  hasEnded: false,
  hasSuccessorEnded: false,
  isCancelled: false,
  mayReturn: false,
  isRevoked: false,
  isMessageLoss: false,
  isMessageGone: false,
  isReadable: true,
  mayBePause: false,
  isExpired: false,
};

const running: Facts = { state: 'STARTED', metaStatus: 'running', isStarted: true };
const waiting: Facts = { state: 'RETRY', metaStatus: 'running', isWaiting: true };
const shelved: Facts = { state: 'PAUSED', metaStatus: 'paused', isShelved: true, isFlagged: true };
const resumed: Facts = { state: 'PAUSED', metaStatus: 'resumed', isResumed: true };
/** What `job-cancel` writes. */
const cancel: Facts = { state: 'REVOKED', metaStatus: 'cancelled', isCancelled: true, isFlagged: true };
/** What `job-fail` writes. */
const purge: Facts = { state: 'FAILURE', metaStatus: 'failed', isMessageLoss: true };
const sent: Facts = { isRevoked: true };
const factsOf = (parts: readonly Facts[]): EndFacts => Object.assign({}, QUEUED, ...parts) as EndFacts;

test.each<[string, ReturnType<typeof nextRepair>, Facts[]]>([
  ['a former id whose successor has ended', 'copy outcome', [resumed, { hasSuccessorEnded: true }]],
  ['a former id that has the outcome, but no end', 'close', [resumed, { state: 'SUCCESS', hasSuccessorEnded: true }]],
  ['a former id that was cancelled with its successor', 'close', [resumed, cancel, { isShelved: true }]],
  ['a job that a purge has only failed', 'finish failure', [waiting, purge]],
  ['such a job that was resumed since, with its chain', 'close', [purge, { isResumed: true }]],
  ['such a job after its end', 'close', [purge, { hasEnded: true }]],
  ['a job that Python has failed, with its chain', 'close', [{ state: 'FAILURE', metaStatus: 'failed' }]],
  ['a paused job that was only cancelled', 'finish idle cancel', [shelved, cancel]],
  ['the same, beside the SUCCESS of an earlier call', 'finish idle cancel', [shelved, cancel, { state: 'SUCCESS' }]],
  ['a paused job that was only revoked', 'finish idle cancel', [shelved, { state: 'REVOKED' }]],
  ['a cancelled job that Python has paused', 'finish idle cancel', [cancel, { state: 'PAUSED' }]],
  ['a cancelled job that was lost with its worker', 'finish idle cancel', [running, cancel, { lost: 'gone' }]],
  ['a job that was lost with its worker', 'fail lost', [running, { lost: 'gone' }]],
  ['a job whose worker may yet return', null, [running, { lost: 'gone', mayReturn: true }]],
  ['a lost job whose run has stored its failure', 'close', [running, { lost: 'gone', state: 'FAILURE' }]],
  ['a running job whose revoke was not sent', 'revoke', [running, cancel]],
  ['a queued job whose revoke was not sent', 'revoke', [cancel]],
  ['a cancelled job that its worker has yet to stop', 'index', [running, cancel, sent]],
  ['a cancelled job whose message will be recovered', 'index', [running, cancel, sent, { lost: 'requeued' }]],
  ['the same, if that message is gone', 'close', [running, cancel, sent, { lost: 'requeued', isMessageGone: true }]],
  ['a cancelled job whose message a worker will receive', 'close', [cancel, sent]],
  ['a waiting job that is cancelled only in its meta', 'finish cancel', [waiting, cancel, sent, { state: 'RETRY' }]],
  ['a queued one, if its message is gone', 'finish cancel', [cancel, sent, { state: null, isMessageGone: true }]],
  ['a waiting job that was revoked', 'close', [waiting, { state: 'REVOKED' }]],
  ['a job whose worker has died after its SUCCESS', 'close', [running, { state: 'SUCCESS', lost: 'requeued' }]],
  ['a job that a Python worker has completed', 'close', [{ state: 'SUCCESS' }]],
  ['a job whose message has expired', 'expire', [{ state: 'REVOKED', isExpired: true }]],
  ['a job that has ended with unreadable data', 'index', [{ state: 'SUCCESS', isReadable: false }]],
])('%s gets the repair "%s"', (_job, repair, parts) => {
  expect(nextRepair(factsOf(parts))).toBe(repair);
});

test.each<[string, Facts[]]>([
  ['does not exist', [{ isKnown: false }]],
  ['is queued', []],
  ['runs', [running]],
  ['runs, and was revoked without terminate', [running, { state: 'REVOKED' }]],
  ['will run again after the death of its worker', [running, { lost: 'requeued' }]],
  ['waits', [waiting]],
  ['is paused', [shelved]],
  ['was paused by a revoke', [waiting, { state: 'REVOKED', isMarkedPaused: true }]],
  ['has just been revoked, perhaps for a pause', [waiting, { state: 'REVOKED', mayBePause: true }]],
  ['was resumed, and goes on', [resumed]],
  ['was resumed after the death of its worker', [running, { lost: 'gone', isResumed: true }]],
])('a job that %s needs no repair, and has no outcome for its former ids', (_job, parts) => {
  expect(nextRepair(factsOf(parts))).toBeNull();
  expect(hasOutcome(factsOf(parts))).toBe(false);
});

test('former ids get no outcome while it may change', () => {
  expect(hasOutcome(factsOf([running, cancel]))).toBe(false);
  expect(hasOutcome(factsOf([running, { lost: 'gone' }]))).toBe(false);
  expect(hasOutcome(factsOf([cancel]))).toBe(true);
  expect(hasOutcome(factsOf([{ state: 'FAILURE' }]))).toBe(true);
});
