/**
 * Periodic tasks added with `app.addPeriodicTask()`. They are stored in the format of `beat_schedule` entries, and beat
 * reads them.
 * Counterpart: Celery.add_periodic_task of celery/app/base.py, 5.6.3.
 */
import { omitDefaultsIn } from '../canvas/defaults.ts';
import type { AnySignature } from '../canvas/signature.ts';
import type { PeriodicSchedule } from '../config/entries.ts';
import { ConfigError, InvalidSignatureError } from '../errors.ts';
import { isSameValue } from '../protocol/values/same-value.ts';
import { toWireOptions, type SendOptions } from '../tasks/options/send-options.ts';

/** Options of `app.addPeriodicTask()`: the name of the entry, and the options with which beat sends the task. */
export interface PeriodicOptions extends SendOptions {
  /** Name of the schedule entry. @defaultValue the call as Python prints it, such as `tasks.add(2, 2)` */
  readonly name?: string;
}

/** The call to schedule: a signature, or a task whose `args` and `kwargs` are given in the options. */
export type PeriodicCall =
  | AnySignature
  | {
      /** Returns the call that beat sends. Every task has this method. */
      signature(): AnySignature;
    };

/** Workflow signatures, which cannot be scheduled directly because a schedule entry sends exactly one task. */
const WORKFLOW_TASKS: readonly string[] = ['celery.chain', 'celery.group', 'celery.chord'];

type AddedEntry = Readonly<Record<string, unknown>> & { readonly schedule: PeriodicSchedule };

export class PeriodicTasks {
  /** The entries by name, in the format of `beat_schedule`. */
  readonly entries = new Map<string, AddedEntry>();

  add(schedule: PeriodicSchedule, call: PeriodicCall, given: PeriodicOptions): string {
    const { name, args, kwargs, ...options } = given;
    const signature = ('signature' in call ? call.signature() : call).clone(args, kwargs, toWireOptions(options));
    if (WORKFLOW_TASKS.includes(signature.task)) {
      throw new InvalidSignatureError(
        `a periodic task must be a single task: schedule a task that sends the ${signature.task.slice(7)}`,
      );
    }
    const key = name ?? String(signature);
    // RedBeat stores the entry as JSON.
    omitDefaultsIn(signature, 0);
    const { task, options: wireOptions } = signature;
    const entry = { schedule, task, args: signature.args, kwargs: signature.kwargs, options: wireOptions };
    const earlier = this.entries.get(key);
    // Differs from Celery, where the later entry replaces the earlier one, which then never runs.
    if (earlier !== undefined && !isSameValue(comparable(earlier), comparable(entry))) {
      throw new ConfigError(
        `addPeriodicTask: there is already a different entry "${key}". Give each its own name, as in { name: 'in the evening' }`,
      );
    }
    this.entries.set(key, entry);
    return key;
  }
}

/** Replaces the schedule with its JSON, because a comparison does not see private fields. */
function comparable(entry: AddedEntry): unknown {
  return { ...entry, schedule: JSON.stringify(entry.schedule) };
}
