/**
 * Formats log lines like Celery, so that existing log parsers keep working. Counterparts: DEFAULT_PROCESS_LOG_FMT and
 * DEFAULT_TASK_LOG_FMT in celery/app/defaults.py, ColorFormatter in celery/utils/log.py, 5.6.3.
 *
 * Each template is parsed once, and lines are built by concatenating its pieces.
 */

import type { format as winstonFormat, Logform } from 'winston';
import { ConfigError } from '../errors.ts';
import { editDistance } from '../util/values/nearest.ts';
import { errorText, fieldsToJson, fieldsToText, withoutClashes } from './normalize-args.ts';
import { LEVEL_NAMES, SEVERITY, type LogMethod } from './levels.ts';
import { printable, printableLines } from './celery-log-lines.ts';
import { timeFormatter } from './strftime.ts';

const PROCESS_FORMAT = '[%(asctime)s: %(levelname)s/%(processName)s] %(message)s';
const TASK_FORMAT = '[%(asctime)s: %(levelname)s/%(processName)s] %(task_name)s[%(task_id)s]: %(message)s';

/** One log entry. winston calls this an `info` object. */
export interface LogRecord {
  readonly timeMs: number;
  readonly level: LogMethod;
  readonly message: string;
  /** Structured fields from the logger and the log call. `error` is an Error whose stack is printed after the line. */
  readonly fields: Readonly<Record<string, unknown>>;
  readonly processName: string;
  readonly pid: number;
  /** True if a task logged this record. Line breaks in its message are then escaped. */
  readonly isTask: boolean;
}

type Render = (record: LogRecord) => string;

/** The property in which winston formats store the formatted line. */
export const LINE = Symbol.for('message');

export interface Templates {
  /** `'json'`, or a Python %-style template (`worker_log_format`). @defaultValue Celery's format */
  readonly format?: string;
  /**
   * Template for lines logged by tasks (`worker_task_log_format`). Ignored if `format` is `'json'`. @defaultValue
   * Celery's task format
   */
  readonly taskFormat?: string;
  /** strftime format for `%(asctime)s` (`worker_log_datefmt`). @defaultValue date and time with milliseconds */
  readonly dateFormat?: string | null;
  /** strftime format for `%(asctime)s` in lines logged by tasks (`worker_task_log_datefmt`). */
  readonly taskDateFormat?: string | null;
}

export interface LineStyle {
  readonly render: Render;
  readonly isColored: boolean;
}

/** @throws ConfigError if a template contains a misspelled attribute name. */
export function lineStyle(templates: Templates, useColors: boolean): LineStyle {
  if (templates.format === 'json') return { render: jsonFormat, isColored: false };
  const renderProcess = textFormat(templates.format ?? PROCESS_FORMAT, templates.dateFormat);
  const renderTask = textFormat(templates.taskFormat ?? TASK_FORMAT, templates.taskDateFormat);
  return { render: (record) => (record.isTask ? renderTask : renderProcess)(record), isColored: useColors };
}

/** Creates a winston format that produces Celery's log lines. */
export function celeryFormat(format: typeof winstonFormat, { render, isColored }: LineStyle): Logform.Format {
  const text = format.printf((info) => render(info as unknown as LogRecord));
  return isColored ? format.combine(text, format(colorLine)()) : text;
}

const ATTRIBUTES: Readonly<Record<string, (record: LogRecord) => string>> = {
  asctime: (record) => asctime(record.timeMs),
  created: (record) => (record.timeMs / 1000).toFixed(6),
  msecs: (record) => String(record.timeMs % 1000),
  levelname: (record) => LEVEL_NAMES[record.level],
  levelno: (record) => String(SEVERITY[record.level]),
  message: ({ message, fields, isTask }) =>
    (isTask ? printable(message) : sanitizeMultiline(message)) + printable(fieldsToText(fields)),
  name: () => 'celery',
  process: (record) => String(record.pid),
  processName: (record) => record.processName,
  threadName: () => 'MainThread',
  task_id: (record) => fieldText(record.fields.task_id),
  task_name: (record) => fieldText(record.fields.task_name),
  trace_id: (record) => fieldText(record.fields.trace_id),
};

function fieldText(value: unknown): string {
  return typeof value === 'string' ? printable(value) : '???';
}

function attributeNamed(name: string): ((record: LogRecord) => string) | undefined {
  if (Object.hasOwn(ATTRIBUTES, name)) return ATTRIBUTES[name];
  if (PYTHON_ONLY_ATTRIBUTES.has(name)) return () => '-';
  const suggestion = Object.keys(ATTRIBUTES).find((known) => editDistance(name, known) <= 1 + Number(known.length > 6));
  if (suggestion === undefined) return undefined;
  throw new ConfigError(`log format: %(${name}) is not known; did you mean %(${suggestion})?`);
}

/** Attributes of Python log records that have no equivalent here. They are printed as `-`. */
const PYTHON_ONLY_ATTRIBUTES = new Set(
  'exc_info exc_text filename funcName lineno module pathname relativeCreated stack_info taskName thread'.split(' '),
);

/**
 * Returns a renderer for a custom attribute such as `request_id`. Python projects add these with logging filters; here
 * the value comes from the log fields.
 */
function fieldNamed(name: string): (record: LogRecord) => string {
  return ({ fields }) => {
    const value = Object.hasOwn(fields, name) ? fields[name] : undefined;
    return typeof value === 'string' || typeof value === 'number' ? printable(String(value)) : '-';
  };
}

/**
 * Compiles `worker_log_format` or `worker_task_log_format`, a Python %-style template with named attributes. An unknown
 * name prints the log field of that name, or `-`.
 *
 * @param dateFormat - format of `%(asctime)s` (`worker_log_datefmt`). Null selects Python's default, with milliseconds.
 * @throws ConfigError if a name looks like a misspelling of a known attribute.
 */
function textFormat(template: string, dateFormat: string | null = null): Render {
  const pieces: ((record: LogRecord) => string)[] = [];
  let end = 0;
  for (const match of template.matchAll(/%(?:\((\w+)\)(-?)(\d*)(?:\.(\d+))?([sdfi])|%)/g)) {
    const literal = template.slice(end, match.index);
    if (literal) pieces.push(() => literal);
    end = match.index + match[0].length;
    const [, name, left, width = '', precision, type = 's'] = match;
    if (name === undefined) {
      pieces.push(() => '%');
      continue;
    }
    const formatTime = name === 'asctime' && dateFormat !== null ? timeFormatter(dateFormat) : null;
    const read =
      formatTime === null
        ? (attributeNamed(name) ?? fieldNamed(name))
        : ({ timeMs }: LogRecord) => formatTime(new Date(timeMs));
    const isPlain = type === 's' && width === '' && precision === undefined;
    pieces.push(isPlain ? read : (record) => convert(read(record), type, left === '-', width, precision));
  }
  const rest = template.slice(end);
  if (rest) pieces.push(() => rest);
  return (record) => {
    let line = '';
    for (const piece of pieces) line += piece(record);
    return record.fields.error === undefined ? line : line + sanitizeMultiline(`\n${errorText(record.fields.error)}`);
  };
}

/** Applies a conversion such as `03d`, `.3f` or `-5.5s`. Text that is not a number is only cut by `s`, and padded. */
function convert(value: string, type: string, isLeft: boolean, width: string, precision?: string): string {
  const isNumber = type !== 's' && /^\d+(?:\.\d+)?$/.test(value);
  let text = type === 's' ? value.slice(0, Number(precision ?? Infinity)) : value;
  if (isNumber)
    text = type === 'f' ? Number(value).toFixed(Math.min(Number(precision ?? 6), 100)) : value.replace(/\..*/, '');
  return isLeft ? text.padEnd(Number(width)) : text.padStart(Number(width), isNumber && width[0] === '0' ? '0' : ' ');
}

/**
 * Sanitizes a multi-line message: escapes control characters, and indents continuation lines that could be mistaken for
 * a new log entry.
 */
function sanitizeMultiline(text: string): string {
  return printableLines(text).replace(/\n(?=[[\d])/g, '\n  ');
}

const JSON_NAMES = ['time', 'level', 'process', 'pid', 'message'];

/** Renders one JSON object per line, for log collectors. */
const jsonFormat: Render = ({ timeMs, level, message, fields, processName, pid }) => {
  const { error, ...rest } = withoutClashes(fields, JSON_NAMES);
  const line = {
    time: new Date(timeMs).toISOString(),
    level: LEVEL_NAMES[level],
    process: processName,
    pid,
    message,
    ...rest,
    ...(error === undefined ? {} : { error: errorText(error) }),
  };
  // Escape DEL and the C1 control characters (0x7f to 0x9f), which JSON serialization leaves as they are. Some of them
  // start an escape sequence, so logged input could control the terminal that shows the log.
  return fieldsToJson(line).replace(/[\x7f-\x9f]/g, (char) => `\\u00${char.charCodeAt(0).toString(16)}`);
};

/** Celery's ANSI color for each level. It applies to the whole line. */
const COLORS: Readonly<Partial<Record<LogMethod, string>>> = {
  debug: '\x1b[1;34m',
  warn: '\x1b[1;33m',
  error: '\x1b[1;31m',
  critical: '\x1b[1;35m',
};

/**
 * Colors a line by level. winston's `colorize` is not used because its color table is shared with the application's
 * loggers.
 */
function colorLine(info: Logform.TransformableInfo): Logform.TransformableInfo {
  const color = COLORS[info.level as LogMethod];
  if (color !== undefined) info[LINE] = `${color}${String(info[LINE])}\x1b[0m`;
  return info;
}

/** Returns true if the stream is a terminal and colors are not disabled by NO_COLOR (no-color.org) or TERM=dumb. */
export function supportsColor(stream: { readonly isTTY?: boolean }, env: NodeJS.ProcessEnv = process.env): boolean {
  return stream.isTTY === true && !env.NO_COLOR && env.TERM !== 'dumb';
}

let second = NaN;
let secondText = '';

/** Formats a timestamp in local time, such as `2026-11-22 01:12:21,123`. */
export function asctime(timeMs: number): string {
  const epochSecond = Math.floor(timeMs / 1000);
  if (epochSecond !== second) {
    const date = new Date(timeMs);
    const two = (value: number): string => String(value).padStart(2, '0');
    const day = `${date.getFullYear()}-${two(date.getMonth() + 1)}-${two(date.getDate())}`;
    secondText = `${day} ${two(date.getHours())}:${two(date.getMinutes())}:${two(date.getSeconds())}`;
    second = epochSecond;
  }
  return `${secondText},${String(Math.floor(timeMs) % 1000).padStart(3, '0')}`;
}
