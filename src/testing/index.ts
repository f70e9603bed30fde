/**
 * `celeriac/testing` provides helpers for testing your tasks.
 * @module
 */
export { recordCalls, type RecordedCalls } from './record-calls.ts';
export { runTask, type LogLine, type RunTaskOptions, type StoredState, type TaskRun } from './run-task.ts';
export { startTestWorker, type IdleOptions, type TestWorker, type TestWorkerOptions } from './test-worker.ts';
