/**
 * What a program gives a logger, made fit for a line: any error or value in any place, as JavaScript passes it. Nothing
 * here throws, since a line that cannot be written would cost the task that says it.
 */
import { isNativeError } from 'node:util/types';
import { cutText } from '../util/values/cut-text.ts';

type Fields = Readonly<Record<string, unknown>>;

const UNPRINTABLE = '[unprintable]';
const MOST_CAUSES = 5;
/** Of one field in a line of text. The stack of an error and of what caused it has room. */
const LONGEST_FIELD = 8_192;

/** Fields that lines of text have in a place of their own, or not at all. */
const PLACED: ReadonlySet<string> = new Set(['error', 'task_id', 'task_name', 'correlation_id', 'trace_id']);

/** Among fields: the text says all, so they are for JSON only. */
export const SAID = Symbol('celeriac.said');

/** Among fields: the error that the text already describes. Only pino gets it, as `err`. */
export const DESCRIBED = Symbol('celeriac.described');

/** An error of another process, made anew. Loggers show the name of its class, so the class has the given name. */
export function rebuiltError(name: string, message: string, stack: string | null): Error {
  const Rebuilt = Object.defineProperty(class extends Error {}, 'name', { value: name });
  Rebuilt.prototype.name = name;
  return Object.assign(new Rebuilt(message), { stack: stack ?? `${name}: ${message}` });
}

/** The name and message of what was thrown, for `rebuiltError`. */
export function errorHead(thrown: unknown): [name: string, message: string] {
  try {
    return isError(thrown) ? [readMessage(thrown.name), readMessage(thrown.message)] : ['Error', readMessage(thrown)];
  } catch {
    return ['Error', UNPRINTABLE];
  }
}

/** The text of a line: `logger.error(error)` gives an error instead. */
export function readMessage(message: unknown): string {
  if (typeof message === 'string') return message;
  return isError(message) ? shortText(message) : (toJson(message) ?? String(message));
}

/** What stands beside the text: `logger.error('x', error)` gives an error, and a program without types anything. */
export function readFields(message: unknown, given: unknown): Fields {
  const fields = namedFields(given);
  return isError(message) && fields.error === undefined ? { ...fields, error: message } : fields;
}

const NONE: Fields = {};

function namedFields(given: unknown): Fields {
  if (given === undefined || given === null) return NONE;
  if (isError(given)) return { error: given };
  return typeof given === 'object' && !Array.isArray(given) ? (given as Fields) : { value: given };
}

/** One JSON object. A field that contains itself, or whose toJSON throws, hides no other. */
export function fieldsToJson(fields: Fields): string {
  try {
    return JSON.stringify(fields, replaced);
  } catch {
    const members = Object.keys(fields).flatMap((name) => {
      const value = fieldToJson(fields, name);
      return value === undefined ? [] : [`${JSON.stringify(name)}:${value}`];
    });
    return `{${members.join(',')}}`;
  }
}

/** ` order=17 customer="Ann Lee"`: what a line of text says behind its message. */
export function fieldsToText(fields: Fields): string {
  let text = '';
  if (SAID in fields) return text;
  for (const name of Object.keys(fields)) {
    if (PLACED.has(name)) continue;
    const value = fieldToJson(fields, name);
    if (value === undefined) continue;
    const shown = /^"[\w.:/@+-]+"$/u.test(value) ? value.slice(1, -1) : value;
    text += ` ${name}=${shown.length > LONGEST_FIELD ? `${cutText(shown, LONGEST_FIELD)}...` : shown}`;
  }
  return text;
}

/** An error with its stack and what caused it; anything else thrown as text. */
export function errorText(thrown: unknown): string {
  if (!isError(thrown)) return readMessage(thrown);
  try {
    let text = thrown.stack ?? shortText(thrown);
    let { cause } = thrown;
    for (let depth = 0; cause !== undefined && cause !== null && depth < MOST_CAUSES; depth++) {
      text += `\nCaused by: ${isError(cause) ? (cause.stack ?? shortText(cause)) : readMessage(cause)}`;
      cause = isError(cause) ? cause.cause : undefined;
    }
    return text;
  } catch {
    return UNPRINTABLE;
  }
}

function fieldToJson(fields: Fields, name: string): string | undefined {
  try {
    return toJson(fields[name]);
  } catch {
    return JSON.stringify(UNPRINTABLE);
  }
}

/** undefined for what JSON leaves out, as functions. */
function toJson(value: unknown): string | undefined {
  try {
    return JSON.stringify(value, replaced);
  } catch {
    return JSON.stringify(UNPRINTABLE);
  }
}

/** JSON knows no bigint, and shows an error as {}. */
function replaced(_name: string, value: unknown): unknown {
  if (typeof value === 'bigint') return String(value);
  return isError(value) ? errorText(value) : value;
}

function shortText(error: Error): string {
  try {
    return String(error);
  } catch {
    return UNPRINTABLE;
  }
}

function isError(value: unknown): value is Error {
  return value instanceof Error || isNativeError(value);
}
