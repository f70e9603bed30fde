/** Finds where in the application an error was raised, from a traceback of Python or a stack of Node.js. */
import { cutText } from '../../util/values/cut-text.ts';
import type { ErrorOrigin } from './record.ts';

const PYTHON_FRAME = /^[ |]*File "(?<file>[^"\n]{1,500})", line (?<line>\d{1,9}), in (?<name>\S{1,200})/gmu;
const NODE_FRAME =
  /^ +at (?:async )?(?:(?<name>[^(\n]{1,200}) \()?(?:file:\/\/)?(?<file>[^\n]{1,500}?):(?<line>\d{1,9}):\d+\)?(?: \{)?$/gmu;

/** An installed package. The group is its name. */
const PACKAGE = /^.*[/\\](?:site-packages|dist-packages|node_modules)[/\\]((?:@[^/\\]+[/\\])?[^/\\]+)/u;
/** The standard library of either language, or generated code. */
const RUNTIME = /^node:|^<|^eval at |[/\\]lib(?:64)?[/\\](?:python|pypy)\d[\d.]*t?[/\\]|[/\\]Python\d+[/\\]Lib[/\\]/u;
/** Packages whose frames surround the task. */
const RUNNERS = new Set([
  'celery',
  'billiard',
  'kombu',
  'celeriac',
  'sentry_sdk',
  'ddtrace',
  'opentelemetry',
  'newrelic',
]);

const MAX_FILE_LENGTH = 255;

/**
 * Returns the innermost frame of the application, or undefined if the traceback has none. Of chained errors, the one
 * that failed the task is preferred to its causes.
 */
export function originOf(traceback: string): ErrorOrigin | undefined {
  const stack = traceback.startsWith('Traceback') ? [] : framesOf(traceback, NODE_FRAME);
  const frames = stack.length > 0 ? stack : framesOf(traceback, PYTHON_FRAME).reverse();
  const packages = frames.map(({ file }) => PACKAGE.exec(file)?.[1]);
  const own = frames.find(({ file }, at) => packages[at] === undefined && !RUNTIME.test(file));
  // If the application is itself an installed package, it is the outermost one, which the worker has called.
  const called = packages.findLast((name) => name !== undefined && !RUNNERS.has(name));
  const origin = own ?? (called === undefined ? undefined : frames[packages.indexOf(called)]);
  return origin && { ...origin, file: cutText(origin.file, MAX_FILE_LENGTH) };
}

function framesOf(traceback: string, pattern: RegExp): ErrorOrigin[] {
  return Array.from(traceback.matchAll(pattern), ({ groups }) => ({
    file: groups?.['file'] ?? '',
    line: Number(groups?.['line']),
    function: groups?.['name'] ?? null,
  }));
}
