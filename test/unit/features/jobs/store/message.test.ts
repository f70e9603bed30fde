/** How a message is recognized as a job, and which job data reaches the handler. */
import { expect, test } from '@jest/globals';
import {
  argumentsWithoutJob,
  checkpointFromKwargs,
  isJobMessage,
  readJobMessage,
} from '../../../../../src/protocol/job-message.ts';

const nothing = (): boolean => false;

test('job metadata is read from the header, or from the _job_metadata keyword of older managers', () => {
  expect(readJobMessage({ metadata: { user_id: 7 } }, {}).metadata).toEqual({ user_id: 7 });
  const old = {
    _job_metadata: { job_type: 'profiling', created_at: 'x', metadata: { user_id: 'u', resumed_from: 'a' } },
  };
  expect(readJobMessage({}, old)).toMatchObject({
    metadata: { user_id: 'u' },
    jobType: 'profiling',
    originalJobId: 'a',
    resumes: ['a'],
  });
});

test('a message is a job only if it has job headers or keywords', () => {
  expect(isJobMessage({}, { x: 1 })).toBe(false);
  expect(isJobMessage({ metadata: {} }, {})).toBe(true);
  expect(isJobMessage({}, { original_job_id: 'a' })).toBe(true);
});

test('checkpointFromKwargs returns the checkpoint data, whether it is bare or wrapped in a stored record', () => {
  const data = { last_index: 4 };
  expect(checkpointFromKwargs({ resume_from: data })).toEqual(data);
  expect(checkpointFromKwargs({ resume_from: { task_name: 't', timestamp: 1, data } })).toEqual(data);
  expect(
    checkpointFromKwargs({ resume_from_checkpoint: { task_id: 'i', task_name: 't', checkpoint_data: data } }),
  ).toEqual(data);
  expect(checkpointFromKwargs({ resume_from: null })).toBeUndefined();
});

test('a handler receives only the job keywords that it declares as parameters', () => {
  const kwargs = { x: 1, _job_metadata: {}, original_job_id: 'a', resume_from_checkpoint: { current: 3 } };
  expect(argumentsWithoutJob(kwargs, nothing)).toEqual({ x: 1 });
  expect(argumentsWithoutJob(kwargs, (name) => name === 'resume_from')).toEqual({ x: 1, resume_from: { current: 3 } });
  expect(argumentsWithoutJob(kwargs, (name) => name === 'original_job_id')).toEqual({ x: 1, original_job_id: 'a' });
});

test('resume_from is removed from the arguments if the header has job metadata', () => {
  const kwargs = { x: 1, resume_from: { current: 3 } };
  expect(argumentsWithoutJob(kwargs, nothing, { metadata: { resumed_from: 'a' } })).toEqual({ x: 1 });
});

test('the arguments of non-job messages are passed through unchanged', () => {
  const kwargs = { resume_from: 5 };
  expect(argumentsWithoutJob(kwargs, nothing)).toEqual({ resume_from: 5 });
  const plain = { x: 1 };
  expect(argumentsWithoutJob(plain, nothing)).toBe(plain);
});
