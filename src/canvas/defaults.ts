/**
 * Marks the `undefined` arguments in a canvas, or writes their defaults, before it is serialized. This cannot happen when a
 * signature is created: its place in the canvas decides whether a result is prepended, and so which parameter each
 * argument is for.
 */
import { IS_SIGNATURE } from '../protocol/signature.ts';
import { passesUndefined, withDefaults } from '../tasks/arguments/defaults.ts';
import { isObjectNotArray, listOf } from '../util/values/objects.ts';
import type { CanvasApp } from './canvas-app.ts';
import { nested } from './nesting.ts';

/** The fields of a `Signature`, whose file imports this one. */
interface Part {
  readonly task: string;
  args: readonly unknown[];
  readonly kwargs: Readonly<Record<string, unknown>>;
  readonly options: Record<string, unknown>;
  readonly subtaskType: string | null;
  readonly immutable: boolean;
  readonly app: CanvasApp | undefined;
}

/**
 * Updates a signature or a list of them in place, with all their parts and callbacks.
 * @param supplied - the number of arguments that they will receive from the task before them, or null if unknown.
 */
export function omitDefaultsIn(signatures: unknown, supplied: number | null): void {
  if (Array.isArray(signatures)) for (const each of signatures) omitDefaultsIn(each, supplied);
  else if (isPart(signatures)) nested(() => visit(signatures, signatures.immutable ? 0 : supplied));
}

function visit(part: Part, supplied: number | null): void {
  const { kwargs, options, subtaskType } = part;
  omitDefaultsIn(options['link'], 1);
  omitDefaultsIn(options['link_error'], 1);
  if (subtaskType === null) visitTask(part, supplied);
  else if (subtaskType === 'chain')
    listOf(kwargs['tasks']).forEach((member, index) => omitDefaultsIn(member, index === 0 ? supplied : 1));
  else {
    omitDefaultsIn(kwargs['tasks'] ?? kwargs['header'], supplied);
    omitDefaultsIn(kwargs['body'], 1);
  }
}

function visitTask(part: Part, supplied: number | null): void {
  if (!passesUndefined(part)) return;
  const own = part.options['headers'];
  const call = { args: part.args, kwargs: part.kwargs, ...(isObjectNotArray(own) && { headers: own }) };
  const { args, headers } = withDefaults(call, part.app?.canvas.parametersOf?.(part.task) ?? [], supplied);
  part.args = args;
  if (headers !== undefined) part.options['headers'] = headers;
}

function isPart(value: unknown): value is Part {
  return isObjectNotArray(value) && IS_SIGNATURE in value;
}
