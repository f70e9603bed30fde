/** `celeriac/testing` provides helpers for testing your tasks. Every export is listed explicitly by name. */
export { runTask, type LogLine, type RunTaskOptions, type StoredState, type TaskRun } from './run-task.ts';
export { startTestWorker, type IdleOptions, type TestWorker, type TestWorkerOptions } from './test-worker.ts';
