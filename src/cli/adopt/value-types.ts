/**
 * A UUID, date or time has two types in TypeScript: it arrives as a string, and is sent as a `PythonValue`. The
 * description of the Python app has a placeholder for each, which a task's outline records.
 */
import type { PythonTask } from './python-app.ts';

const SENT_TYPES: Readonly<Record<string, string>> = {
  Uuid: "PythonValue<'UUID'>",
  PlainDate: "PythonValue<'date'>",
  PlainTime: "PythonValue<'time'>",
};

/** Matches a placeholder, and the string literals in which one does not count. */
const PLACEHOLDER = /"(?:[^"\\]|\\.)*"|\b(Uuid|PlainDate|PlainTime)\b/gu;

const sent = (type: string): string => type.replace(PLACEHOLDER, (text) => SENT_TYPES[text] ?? text);
const received = (type: string): string =>
  type.replace(PLACEHOLDER, (text, name?: string) => (name === undefined ? text : 'string'));

/** Returns the task with the types that its caller uses. */
export function asCalled(task: PythonTask): PythonTask {
  return withTypes(task, sent, received);
}

/** Returns the task with the types that its TypeScript handler uses. */
export function asHandled(task: PythonTask): PythonTask {
  return withTypes(task, received, sent);
}

function withTypes(task: PythonTask, ofParameter: typeof sent, ofResult: typeof sent): PythonTask {
  const parameters = task.parameters.map((parameter) => ({ ...parameter, type: ofParameter(parameter.type) }));
  return { ...task, parameters, result: ofResult(task.result) };
}
