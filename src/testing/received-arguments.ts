/** Converts a test's arguments to the values that a worker would receive, except for those that may be test doubles. */
import { randomUUID } from 'node:crypto';
import { types } from 'node:util';
import { Signature } from '../canvas/signature.ts';
import { roundTrip } from '../client/eager.ts';
import { encodeTyped } from '../protocol/serializers/json-types.ts';
import { Duration, TimeZone } from '../protocol/values/durations-and-zones.ts';
import { AsyncResult } from '../results/async-result.ts';
import { GroupResult } from '../results/group-result.ts';
import type { Args, Kwargs } from '../tasks/arguments/binding.ts';
import { isPlainObject } from '../util/values/objects.ts';

interface ReceivedArguments {
  readonly args: Args;
  readonly kwargs: Kwargs;
  /** The paths of the values that were not serialized, such as `args[0].mailer`. */
  readonly doubles: readonly string[];
}

/** @throws EncodeError if the call could not be sent. */
export function receivedArguments(args: Args, kwargs: Kwargs, serializer: string): ReceivedArguments {
  // Each double passes the serializer as a placeholder, so that the values around it are still converted.
  const doubles = new Map<unknown, { readonly value: unknown; readonly path: string }>();
  const ancestors = new Set<unknown>();
  const hide: Convert = (value, path) => {
    if (mayBeDouble(value)) {
      const placeholder = randomUUID();
      doubles.set(placeholder, { value, path });
      return placeholder;
    }
    if (ancestors.has(value)) return value;
    ancestors.add(value);
    const copy = mapMembers(value, path, hide);
    ancestors.delete(value);
    return copy;
  };
  const restore: Convert = (value, path) => doubles.get(value)?.value ?? mapMembers(value, path, restore);
  const sent = { args: mapMembers(args, 'args', hide) as Args, kwargs: mapMembers(kwargs, 'kwargs', hide) as Kwargs };
  const received = roundTrip(sent, serializer);
  return { ...(restore(received, '') as typeof received), doubles: Array.from(doubles.values(), ({ path }) => path) };
}

type Convert = (value: unknown, path: string) => unknown;

export function mapMembers(value: unknown, path: string, convert: Convert): unknown {
  if (Array.isArray(value)) return value.map((item, index) => convert(item, `${path}[${index}]`));
  const entry = <Key>([key, item]: [Key, unknown]): [Key, unknown] => [key, convert(item, `${path}.${String(key)}`)];
  if (types.isMap(value)) return new Map(Array.from(value, entry));
  return isPlainObject(value) ? Object.fromEntries(Object.entries(value).map(entry)) : value;
}

/** Classes that are not the user's, although they are written in JavaScript and have no typed encoding. */
const KNOWN_CLASSES = [Signature, AsyncResult, GroupResult, Duration, TimeZone, URL, URLSearchParams];

/** Returns true for a function, an object with methods, and an instance of a class that `registerType` does not know. */
function mayBeDouble(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return typeof value === 'function';
  if (isPlainObject(value)) return Object.values(value).some((member) => typeof member === 'function');
  if (encodeTyped(value) !== null || KNOWN_CLASSES.some((known) => value instanceof known)) return false;
  return !String(value.constructor).includes('[native code]');
}
