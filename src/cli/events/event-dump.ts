/** Formats events as lines for `celeriac events --dump`. Counterpart: Dumper in celery/events/dumper.py, 5.7.0. */
import type { ReceivedEvent } from '../../events/receiver.ts';
import { floatRepr } from '../../protocol/values/python-number.ts';
import { pythonStr } from '../base/wire-json.ts';

const HUMAN_TYPES: Readonly<Record<string, string>> = {
  'worker-offline': 'shutdown',
  'worker-online': 'started',
  'worker-heartbeat': 'heartbeat',
};
/**
 * Maximum number of cached task names. Only `task-sent` and `task-received` carry the name, so it is cached for the
 * task's later events.
 */
const MAX_NAMES = 4095;

export class EventDump {
  readonly #names = new Map<string, string>();

  line(event: ReceivedEvent): string {
    const { timestamp, type: given, hostname, ...rest } = event;
    const type = given.toLowerCase();
    const head = `${hostname} [${formatTimestamp(timestamp)}] ${HUMAN_TYPES[type] ?? type.replaceAll('-', ' ')}`;
    if (!type.startsWith('task-')) {
      const fields = formatFields(rest, event);
      return `${head}${fields === '' ? '' : ':'} ${fields}`;
    }
    const { uuid, ...more } = rest as Record<string, unknown>;
    const task = this.#taskLabel(type, String(uuid), more);
    const fields = formatFields(more, event);
    return `${head}${fields === '' ? '' : ':'} ${task} ${fields}`;
  }

  /**
   * Returns the task's label with its name, id and arguments. Deletes the fields used in the label from `fields`, so
   * that they are not printed twice.
   */
  #taskLabel(type: string, uuid: string, fields: Record<string, unknown>): string {
    if (type !== 'task-received' && type !== 'task-sent') return this.#names.get(uuid) ?? '';
    const { name, args, kwargs } = fields;
    for (const shown of ['name', 'args', 'kwargs']) Reflect.deleteProperty(fields, shown);
    const text = `${pythonStr(name)}(${uuid}) args=${pythonStr(args)} kwargs=${pythonStr(kwargs)}`;
    this.#names.set(uuid, text);
    for (const oldest of this.#names.keys()) {
      if (this.#names.size <= MAX_NAMES) break;
      this.#names.delete(oldest);
    }
    return text;
  }
}

function formatFields(fields: Readonly<Record<string, unknown>>, event: ReceivedEvent): string {
  return Object.keys(fields)
    .sort()
    .map((key) => `${key}=${shown(key, fields[key], event)}`)
    .join(', ');
}

/**
 * Formats a field as Python would. JavaScript cannot distinguish `2.0` from `2`, so the fields that are floats in
 * Python are recognized by name.
 */
function shown(key: string, value: unknown, event: ReceivedEvent): string {
  if (key === 'loadavg' && Array.isArray(value)) return `[${value.map((load) => float(load)).join(', ')}]`;
  // Python prints `freq` (the heartbeat interval) as a float, such as `2.0`. The exception is the event sent in
  // response to the `heartbeat` control command, where it is an integer. That event is recognized by its missing
  // `active` field.
  if (key === 'freq' && event['active'] === undefined) return pythonStr(value);
  return ['freq', 'runtime', 'local_received', 'utcoffset'].includes(key) ? float(value) : pythonStr(value);
}

function float(value: unknown): string {
  return typeof value === 'number' ? floatRepr(value) : pythonStr(value);
}

/** Formats a Unix timestamp like Python's `str()` of a UTC datetime. */
function formatTimestamp(seconds: number): string {
  const whole = Math.floor(seconds);
  // Split off the whole seconds before converting to microseconds. Multiplying the full timestamp by 1e6 would add a
  // floating-point rounding error that can change the last digit.
  const microseconds = Math.round((seconds - whole) * 1e6);
  const date = new Date((whole + Math.floor(microseconds / 1e6)) * 1000);
  if (Number.isNaN(date.getTime())) return String(seconds);
  const rest = microseconds % 1e6;
  const fraction = rest === 0 ? '' : `.${String(rest).padStart(6, '0')}`;
  return `${date.toISOString().slice(0, 19).replace('T', ' ')}${fraction}+00:00`;
}
