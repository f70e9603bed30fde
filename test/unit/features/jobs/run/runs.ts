/** Runs handlers one after another as the runs of one task id, without Redis. */
import { TaskContext } from '../../../../../src/app/context.ts';
import { lastThrown } from '../../../../../src/tasks/hooks.ts';
import { createRequest, type TaskRequest } from '../../../../../src/tasks/outcome/request.ts';
import { runTask } from '../../../../../src/tasks/trace.ts';
import { defineTask } from '../../../../support/define-task.ts';
import { recordingRuntime } from '../../../tasks/runtime.ts';

type Handler<Result> = (task: TaskContext, abort: (reason: Error) => void) => Promise<Result>;

let jobs = 0;

/** Returns a function that runs a handler as the next run. Each job has its own name, since warnings come once per task. */
export function newJob(options: object = { job: true }) {
  const runtime = recordingRuntime();
  const name = `t${(jobs += 1)}`;
  const run = async <Result>(handler: Handler<Result>, request: Partial<TaskRequest> = {}): Promise<Result> => {
    const controller = new AbortController();
    const abort = (reason: Error): void => controller.abort(reason);
    const definition = defineTask(name, { bind: true, ...options }, (task: TaskContext) => handler(task, abort));
    const context = new TaskContext(
      definition,
      createRequest({ id: 'id', task: name, ...request }),
      runtime,
      controller,
    );
    const outcome = await runTask(definition, context, [], {});
    if (outcome.kind !== 'success') throw lastThrown(context);
    return outcome.value as never;
  };
  const lines = runtime.lines as { level: string; message: string }[];
  const warnings = (): string[] => lines.flatMap(({ level, message }) => (level === 'warn' ? [message] : []));
  return Object.assign(run, { warnings, runtime });
}

export const fail = (): never => {
  throw new Error('refused');
};

export const upTo = (end: number) => ({
  start: 0,
  async *read(after: number) {
    for (let n = after + 1; n <= end; n += 1) yield n;
  },
  cursorOf: (n: number) => n,
});
