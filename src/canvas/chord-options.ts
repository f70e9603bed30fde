/**
 * Splits the options of a chord: delays apply to the header, callbacks to the body, and all other options to both.
 * Counterpart: chord.apply_async and _add_body_callbacks of celery/canvas.py, 5.7.0.
 */
import type { WireOptions } from '../tasks/options/send-options.ts';
import { Group } from './group.ts';
import { nested } from './nesting.ts';
import { asSignature, type Signature, type SignatureLike } from './signature.ts';
import { listOf } from '../util/values/objects.ts';

interface SplitOptions {
  /** `countdown` and `eta`, which apply to the header. */
  readonly delay: WireOptions;
  /** `link` and `link_error`, which apply to the body. */
  readonly callbacks: WireOptions;
  readonly options: WireOptions;
}

export function splitOptions(given: WireOptions): SplitOptions {
  const splitOptions = { delay: {} as WireOptions, callbacks: {} as WireOptions, options: {} as WireOptions };
  for (const [name, value] of Object.entries(given)) {
    if (name === 'countdown' || name === 'eta') {
      if (value !== null && value !== undefined) splitOptions.delay[name] = value;
    } else if (name === 'link' || name === 'link_error') splitOptions.callbacks[name] = value;
    else splitOptions.options[name] = value;
  }
  return splitOptions;
}

/**
 * Returns the options for a chord's body. Drops `parent_id`, because the body's parent is the header task that sends
 * it.
 */
export function bodyOptions({ parent_id: _, ...options }: WireOptions): WireOptions {
  return options;
}

/** Returns a copy of the body with the given `link` and `link_error` attached, or the body itself if there are none. */
export function withCallbacks(body: Signature, { link, link_error: linkError }: WireOptions): Signature {
  const callbacks = listOf(link);
  const errbacks = listOf(linkError);
  if (callbacks.length === 0 && errbacks.length === 0) return body;
  const copy = copyWithMembers(body);
  for (const callback of callbacks) copy.link(copyWithMembers(asSignature(callback, body.app)));
  for (const errback of errbacks) {
    if (copy instanceof Group) linkErrorRecursively(copy as Signature, asSignature(errback, body.app), true);
    else copy.addOption('link_error', errback as SignatureLike);
  }
  return copy;
}

/** Copies a signature and its group members. `clone()` shares the members, and linking would modify them. */
function copyWithMembers(signature: Signature): Signature {
  return nested(() => {
    const copy = signature.clone();
    if (copy instanceof Group) copy.kwargs['tasks'] = (copy as Group).tasks.map(copyWithMembers);
    else if (bodyOf(copy) !== null) copy.kwargs['body'] = copyWithMembers(bodyOf(copy) as Signature);
    return copy;
  });
}

/**
 * Attaches an errback to each final task of a chord's body, so that each failure is reported separately. Exception: a
 * group that already has errbacks gets the errback itself, because a group's errbacks override its members' when it is
 * sent.
 */
function linkErrorRecursively(signature: Signature, errback: Signature, runsAsGroup: boolean): void {
  nested(() => {
    const body = bodyOf(signature);
    if (signature instanceof Group) {
      if (runsAsGroup && (signature.options['link_error'] ?? null) !== null) {
        signature.addOption('link_error', errback.clone());
      } else for (const task of (signature as Group).tasks) linkErrorRecursively(task, errback, false);
    } else if (body !== null) linkErrorRecursively(body, errback, true);
    else signature.linkError(errback.clone());
  });
}

/** Returns the body of a chord, or null for any other signature. */
function bodyOf({ subtaskType, kwargs }: Signature): Signature | null {
  return subtaskType === 'chord' ? ((kwargs['body'] as Signature | null) ?? null) : null;
}
