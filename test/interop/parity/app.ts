/** Registers the TypeScript side of the table's rows. The counterpart is parity_app.py. */
import { Celeriac, currentTask, signals, type TaskContext } from 'celeriac';
import { HOOKS, SIGNALS } from './row.ts';
import { ROWS } from './table.ts';

type Task = TaskContext<Celeriac>;

export const app = new Celeriac('parity', {
  brokerUrl: process.env['INTEROP_BROKER'] ?? '',
  resultBackend: process.env['INTEROP_BACKEND'] ?? '',
  taskAnnotations: Object.fromEntries(
    ROWS.flatMap(({ name, annotations }) => (annotations ? [[name, annotations]] : [])),
  ),
  ...(JSON.parse(process.env['PARITY_SETTINGS'] ?? '') as object),
});

app.task('step', { bind: true }, (_task, ...args: unknown[]) => args);
app.task('sink', (..._args: unknown[]) => null);

for (const { name, run, hooks = {}, options = {} } of ROWS) {
  const [, code] = run;
  const all = {
    defaultRetryDelay: 0,
    ...options,
    ...Object.fromEntries(HOOKS.map((hook) => [hook, hooks[hook]?.[1]])),
  };
  if (options['bind'] === false)
    app.task(name, all, function unbound(a: unknown = null, b: unknown = null) {
      return code(currentTask() as Task, a, b);
    });
  else
    app.task(name, { ...all, bind: true }, function bound(task, a: unknown = null, b: unknown = null) {
      return code(task, a, b);
    });
}

// As instrumentation does, connect the receivers only in the processes that run tasks.
signals.workerProcessInit.connect(() => {
  for (const { name, hooks = {} } of ROWS) {
    for (const signal of SIGNALS) {
      const code = hooks[signal]?.[1];
      if (code !== undefined) signals[signal].connect(() => code(currentTask() as Task, null, null), { sender: name });
    }
  }
});
