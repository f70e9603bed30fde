/** How a message is recognized as a job, and which job data reaches the handler. */
import { expect, test } from '@jest/globals';
import {
  argumentsWithoutJob,
  checkpointFromKwargs,
  isJobMessage,
  readJobMessage,
} from '../../../../../src/features/jobs/store/message.ts';

const nothing = (): boolean => false;

test('metadata comes by header, or by keyword as older managers wrap it', () => {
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

test('an ordinary message is no job', () => {
  expect(isJobMessage({}, { x: 1 })).toBe(false);
  expect(isJobMessage({ metadata: {} }, {})).toBe(true);
  expect(isJobMessage({}, { original_job_id: 'a' })).toBe(true);
});

test('a checkpoint is its data, whether the data came or the whole of what is stored', () => {
  const data = { last_index: 4 };
  expect(checkpointFromKwargs({ resume_from: data })).toEqual(data);
  expect(checkpointFromKwargs({ resume_from: { task_name: 't', timestamp: 1, data } })).toEqual(data);
  expect(
    checkpointFromKwargs({ resume_from_checkpoint: { task_id: 'i', task_name: 't', checkpoint_data: data } }),
  ).toEqual(data);
  expect(checkpointFromKwargs({ resume_from: null })).toBeUndefined();
});

test('a handler gets of the job only what it asks for by name', () => {
  const kwargs = { x: 1, _job_metadata: {}, original_job_id: 'a', resume_from_checkpoint: { current: 3 } };
  expect(argumentsWithoutJob(kwargs, nothing)).toEqual({ x: 1 });
  expect(argumentsWithoutJob(kwargs, (name) => name === 'resume_from')).toEqual({ x: 1, resume_from: { current: 3 } });
  expect(argumentsWithoutJob(kwargs, (name) => name === 'original_job_id')).toEqual({ x: 1, original_job_id: 'a' });
});

test('metadata in the header makes it a job too, so its checkpoint is no argument', () => {
  const kwargs = { x: 1, resume_from: { current: 3 } };
  expect(argumentsWithoutJob(kwargs, nothing, { metadata: { resumed_from: 'a' } })).toEqual({ x: 1 });
});

test('arguments of messages that are no jobs are handed through as they are', () => {
  const kwargs = { resume_from: 5 };
  expect(argumentsWithoutJob(kwargs, nothing)).toEqual({ resume_from: 5 });
  const plain = { x: 1 };
  expect(argumentsWithoutJob(plain, nothing)).toBe(plain);
});
