/**
 * Recursively parses signatures from JSON. Throws InvalidSignatureError if they are nested too deeply or a field has
 * the wrong type. Counterparts: signature, maybe_signature and the methods from_dict of celery/canvas.py, 5.7.0.
 */
import { InvalidSignatureError } from '../errors.ts';
import {
  invalidField,
  isBrandedSignature,
  nameOf,
  readSignatureParts,
  type SignatureParts,
} from '../protocol/signature.ts';
import { isPlainObject } from '../util/values/objects.ts';
import type { WireOptions } from '../tasks/options/send-options.ts';
import type { CanvasApp } from './canvas-app.ts';
import { Chain } from './chain.ts';
import { Chord } from './chord.ts';
import { Group } from './group.ts';
import { Chunks, ItemMap } from './maps.ts';
import { rejectCommonMistakes } from './signature-errors.ts';
import { nested } from './nesting.ts';
import { Signature } from './signature.ts';

type Read = (parts: SignatureParts, options: WireOptions, app: CanvasApp | undefined) => Signature;

const KINDS: Readonly<Record<string, Read>> = {
  chain: (parts, options, app) => new Chain(readTasks(parts, app), options, app),
  group: (parts, options, app) => new Group(readTasks(parts, app), options, app),
  chord: readChord,
  xmap: (parts, options, app) => new ItemMap('xmap', readTask(parts, app), readItems(parts), options, app),
  xstarmap: (parts, options, app) => new ItemMap('xstarmap', readTask(parts, app), readItems(parts), options, app),
  chunks: (parts, options, app) =>
    new Chunks(readTask(parts, app), readItems(parts), parts.kwargs['n'] as number, options, app),
};

/** @param where - names the value in error messages. @throws InvalidSignatureError */
export function readSignature(data: unknown, given?: CanvasApp, where?: string): Signature {
  rejectCommonMistakes(data, where);
  // If node_modules has two copies of celeriac, a signature made by the other copy fails `instanceof Signature` and
  // ends up here to be parsed like JSON. Keep the app that it was bound to.
  const app = given ?? (isBrandedSignature(data) ? (data as Pick<Signature, 'app' | 'toJSON'>).app : undefined);
  return nested(() => {
    const parts = readSignatureParts(data, where);
    const { subtaskType, task, args, kwargs, immutable, extra } = parts;
    const options = { ...parts.options };
    if (subtaskType === null) {
      return new Signature({ task, args, kwargs, options, immutable, extra, argsAsList: true }, app);
    }
    const read = Object.hasOwn(KINDS, subtaskType) ? KINDS[subtaskType] : undefined;
    if (read === undefined) {
      const known = Object.keys(KINDS).join(', ');
      throw new InvalidSignatureError(
        `signature of "${task}": unknown subtask_type ${nameOf(subtaskType)} (known: ${known})`,
      );
    }
    return read(parts, options, app);
  });
}

function readTasks(parts: SignatureParts, app: CanvasApp | undefined): Signature[] {
  const { tasks = null } = parts.kwargs;
  if (!Array.isArray(tasks)) throw invalidField(parts.task, 'tasks', 'an array of signatures', tasks);
  return tasks.map((task: unknown, index) => toSignature(task, app, `task ${index} of ${String(parts.subtaskType)}`));
}

function readChord(parts: SignatureParts, options: WireOptions, app: CanvasApp | undefined): Signature {
  const { header, body, ...rest } = parts.kwargs;
  const { task, args, immutable } = parts;
  const readBody = body === undefined || body === null ? null : toSignature(body, app, 'body of chord');
  return new Chord(readHeader(parts, header, app), readBody, options, app, {
    task,
    args,
    kwargs: rest,
    immutable,
  });
}

function readHeader(parts: SignatureParts, header: unknown, app: CanvasApp | undefined): Signature | Signature[] {
  if (header instanceof Signature || isPlainObject(header)) return toSignature(header, app, 'header of chord');
  if (!Array.isArray(header)) throw invalidField(parts.task, 'header', 'a group or an array of signatures', header);
  return header.map((task: unknown, index) => toSignature(task, app, `header task ${index} of chord`));
}

function readTask(parts: SignatureParts, app: CanvasApp | undefined): Signature {
  return toSignature(parts.kwargs['task'], app, `task of ${String(parts.subtaskType)}`);
}

function readItems(parts: SignatureParts): readonly unknown[] {
  const { it } = parts.kwargs;
  if (Array.isArray(it)) return it as unknown[];
  throw invalidField(parts.task, 'it', 'an array', it);
}

function toSignature(value: unknown, app: CanvasApp | undefined, where: string): Signature {
  return value instanceof Signature ? value : readSignature(value, app, where);
}
