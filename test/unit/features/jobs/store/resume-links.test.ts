import { expect, test } from '@jest/globals';
import {
  mergeArguments,
  namedJob,
  withoutContinuation,
} from '../../../../../src/features/jobs/store/resumes/resume-links.ts';
import type { MessageRecord } from '../../../../../src/features/jobs/store/format/record.ts';

const names = ['name', 'count', 'pace', 'versionId'];

test.each([
  [
    { args: [], kwargs: {} },
    { args: ['a', 5], kwargs: { pace: 1 } },
    { args: ['a', 5], kwargs: { pace: 1 } },
  ],
  [
    { args: [], kwargs: { count: 9 } },
    { args: ['a', 5], kwargs: {} },
    { args: [], kwargs: { name: 'a', count: 9 } },
  ],
  [
    { args: ['b'], kwargs: {} },
    { args: ['a', 5], kwargs: {} },
    { args: ['b'], kwargs: { count: 5 } },
  ],
  [
    { args: ['b'], kwargs: {} },
    { args: [], kwargs: { name: 'a', count: 5 } },
    { args: ['b'], kwargs: { count: 5 } },
  ],
  // The keywords that an earlier resume added are not arguments of the task.
  [
    { args: [], kwargs: {} },
    { args: [], kwargs: { name: 'a', resume_from: 1, original_job_id: 'x' } },
    { args: [], kwargs: { name: 'a' } },
  ],
  [
    { args: [], kwargs: { version_id: 2 } },
    { args: ['a', 5, 1, 'v1'], kwargs: {} },
    { args: [], kwargs: { name: 'a', count: 5, pace: 1, version_id: 2 } },
  ],
  [
    { args: [], kwargs: { versionId: 2 } },
    { args: ['a'], kwargs: { version_id: 1 } },
    { args: ['a'], kwargs: { versionId: 2 } },
  ],
])('mergeArguments fills in the arguments %j from the original call %j', (own, first, filled) => {
  expect(mergeArguments(own, first, names)).toEqual(filled);
});

test.each([
  [{}, { original_job_id: 'old', resume_from: null }, { id: 'old', isResume: true }],
  [{}, { original_job_id: 'old' }, { id: 'old', isResume: false }],
  [{ metadata: { resumed_from: 'old' } }, {}, { id: 'old', isResume: true }],
  [{}, { _job_metadata: { metadata: { resumed_from: 'old' } } }, { id: 'old', isResume: true }],
  [{ metadata: {} }, { resume_from: {} }, null],
])('namedJob reads headers %j and keywords %j as a reference to the job %j', (headers, kwargs, named) => {
  expect(namedJob(headers, kwargs)).toEqual(named);
});

test('withoutContinuation removes all references to earlier jobs, including nested ones', () => {
  const message = {
    headers: { metadata: { resumed_from: 'a', note: 1 }, celeriac_resumes: ['a'], own: 2 },
    kwargs: { original_job_id: 'a', _job_metadata: { job_type: 't', metadata: { resumed_from: 'b', user_id: 3 } } },
  } as unknown as MessageRecord;
  expect(withoutContinuation(message)).toEqual({
    headers: { metadata: { note: 1 }, own: 2 },
    kwargs: { _job_metadata: { job_type: 't', metadata: { user_id: 3 } } },
  });
});
