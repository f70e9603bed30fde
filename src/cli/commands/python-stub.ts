/**
 * `celeriac python-stub`: generates a Python module with a stub for each of the app's tasks. Flower needs it, because
 * it offers its actions (apply, rate limit, time limits) only for tasks registered in its own app: `celery -A
 * celeriac_tasks flower`.
 */
import { writeFileSync } from 'node:fs';
import { Command } from 'commander';
import type { Celeriac } from '../../client/app.ts';
import { pyRepr } from '../../protocol/values/python-repr.ts';
import { appOf } from '../base/app-option.ts';
import { CommandError, EX_CANTCREAT } from '../base/exit-codes.ts';
import { jsonArray, jsonObject } from '../base/options.ts';
import { print, printJson } from '../base/printing.ts';

interface StubFlags {
  readonly output?: string;
  readonly json?: boolean;
  readonly jsonObject?: boolean;
}

interface StubTask {
  readonly name: string;
  /** The queue set in the task's options, or null if none is set. */
  readonly queue: string | null;
}

export function pythonStubCommand(): Command {
  return new Command('python-stub')
    .description('Print a Python module with the names of the tasks, for Flower and other Python programs.')
    .option('-o, --output <file>', 'write to this file')
    .addOption(jsonObject('{"tasks": [{"name", "queue"}]} instead'))
    .addOption(jsonArray())
    .addHelpText(
      'after',
      '\nExample:\n  $ celeriac -A ./tasks.mjs python-stub -o celeriac_tasks.py\n  $ celery -A celeriac_tasks flower\n',
    )
    .action(async ({ output, json, jsonObject: isObject }: StubFlags, command: Command) => {
      const { app } = await appOf(command);
      await app.loadTasks();
      const tasks = tasksOf(app);
      if (isObject === true) printJson({ tasks });
      else if (json === true) printJson(tasks);
      else if (output === undefined) print(pythonStub(app, tasks).trimEnd());
      else write(output, pythonStub(app, tasks));
    });
}

function tasksOf({ registry }: Celeriac): StubTask[] {
  return registry
    .names()
    .filter((name) => !name.startsWith('celery.'))
    .map((name) => ({ name, queue: registry.get(name).options.queue ?? null }));
}

/**
 * Generates the Python module. Broker and backend URLs are omitted, because they may contain passwords and Celery reads
 * them from the environment.
 */
function pythonStub(app: Pick<Celeriac, 'name' | 'config'>, tasks: readonly StubTask[]): string {
  const { taskDefaultQueue, controlExchange, eventExchange } = app.config;
  const settings = [
    ['task_default_queue', taskDefaultQueue, 'celery'],
    ['control_exchange', controlExchange, 'celery'],
    ['event_exchange', eventExchange, 'celeryev'],
  ].filter(([, value, usual]) => value !== usual);
  // Copy only the key prefix, because other transport options may contain passwords.
  const prefixes = Object.entries({
    broker_transport_options: app.config.brokerTransportOptions['global_keyprefix'],
    result_backend_transport_options: app.config.resultBackendTransportOptions['global_keyprefix'],
  }).flatMap(([name, prefix]) => (prefix ? [`app.conf.${name} = ${pyRepr({ global_keyprefix: prefix })}\n`] : []));
  return `"""Names of tasks that celeriac workers run, for Python programs: celery -A celeriac_tasks flower.

Made by \`celeriac python-stub\`; what is changed here is lost when it is made again. Broker and result backend come from
CELERY_BROKER_URL and CELERY_RESULT_BACKEND, which Celery reads by itself.
"""

from celery import Celery

app = Celery(${pyRepr(app.name)})
${settings.map(([name, value]) => `app.conf.${name ?? ''} = ${pyRepr(value)}\n`).join('')}${prefixes.join('')}
# By name, the queue; None: the default one.
TASKS = {
${tasks.map(({ name, queue }) => `    ${pyRepr(name)}: ${pyRepr(queue)},\n`).join('')}}


def stub(name, queue):
    options = {} if queue is None else {"queue": queue}

    @app.task(name=name, **options)
    def task(*args, **kwargs):
        raise NotImplementedError(f"{name} runs on celeriac workers only")

    return task


for name, queue in TASKS.items():
    stub(name, queue)
`;
}

function write(file: string, text: string): void {
  try {
    writeFileSync(file, text);
  } catch (cause) {
    throw new CommandError(
      EX_CANTCREAT,
      `Error: -o ${file}: ${cause instanceof Error ? cause.message : String(cause)}`,
      {
        cause,
      },
    );
  }
}
