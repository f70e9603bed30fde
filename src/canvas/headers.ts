/** Adds message headers to all tasks of a canvas. */
import { isObjectNotArray, listOf } from '../util/values/objects.ts';
import { Chain } from './chain.ts';
import { Chord } from './chord.ts';
import { Group } from './group.ts';
import { nested } from './nesting.ts';
import { asSignature, type Signature } from './signature.ts';

/** Returns a copy in which every task, callback and errback has these headers beside its own. */
export function withHeaders(signature: Signature, headers: Readonly<Record<string, unknown>>): Signature {
  return nested(() => {
    const copy = signature.copy();
    const { options } = copy;
    const visit = (part: unknown): Signature => withHeaders(asSignature(part, signature.app), headers);
    const parts = partsOf(copy);
    parts?.forEach((part, index) => (parts[index] = visit(part)));
    if (copy instanceof Chord && copy.body !== null) (copy as Chord).body = visit(copy.body);
    for (const name of ['link', 'link_error'])
      if (options[name] != null) options[name] = listOf(options[name]).map(visit);
    // The headers of a chain, group or chord replace those of its tasks. So it gets these only if it has some already.
    const own = options['headers'];
    if (parts === null || own !== undefined) options['headers'] = { ...(isObjectNotArray(own) && own), ...headers };
    return copy;
  });
}

/** Returns the steps of a chain, the members of a group or the header of a chord. Returns null for a single task. */
function partsOf(signature: Signature): Signature[] | null {
  const hasParts = signature instanceof Chain || signature instanceof Group || signature instanceof Chord;
  return hasParts ? signature.tasks : null;
}
