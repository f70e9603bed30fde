/**
 * Implements Celery's `a | b` operator: chains are flattened, a group followed by a task becomes a chord, and a task
 * after a chord is appended to the chord's body. Counterpart: the methods __or__ in celery/canvas.py, 5.7.0.
 */
import { Chain } from './chain.ts';
import { Chord } from './chord.ts';
import { Group, isEmptyGroup, unrollSingle } from './group.ts';
import { nested } from './nesting.ts';
import type { Signature } from './signature.ts';

export function pipe(left: Signature, right: Signature): Signature {
  return nested(() => {
    const isAppending = left instanceof Chain || left instanceof Group;
    if (isAppending && isEmptyGroup(right)) return left;
    if (left instanceof Chain) return pipeChain(left as Chain, right);
    if (left instanceof Group) return new Chord(left, right, {}, left.app) as Signature;
    if (left instanceof Chord) return pipeChord(left as Chord, right);
    return pipeTask(left, right);
  });
}

/** Computes `first | second | ...` without copying the whole chain at each step. */
export function pipeAll(tasks: readonly Signature[]): Signature {
  let whole: Signature = new Chain([]);
  for (const task of tasks) {
    // `pipe` copies the whole chain on every call, so append a plain task in place instead. That is safe because this
    // function created `whole` and no other code has a reference to it.
    if (whole instanceof Chain && isPlainMember(whole as Chain, task)) (whole as Chain).tasks.push(task.clone());
    else whole = pipe(whole, task);
  }
  return whole;
}

function isPlainMember(chain: Chain, task: Signature): boolean {
  const last = chain.tasks.at(-1);
  return task.subtaskType === null && !(last instanceof Group) && !(last instanceof Chord);
}

function pipeTask(left: Signature, right: Signature): Signature {
  if (right instanceof Chain) return chainOf([left, ...(right as Chain).unchained()], left);
  return chainOf([left, unrollSingle(right)], left);
}

function pipeChord(left: Chord, right: Signature): Signature {
  const next = unrollSingle(right);
  if (next instanceof Chain || next instanceof Group) return pipeTask(left, next);
  const chord = left.clone();
  return appendToBody(chord, next);
}

function pipeChain(left: Chain, right: Signature): Signature {
  const next = unrollSingle(right);
  if (next instanceof Chain) {
    return (next as Chain).unchained().reduce<Signature>((whole, task) => pipe(whole, task), left);
  }
  if (next instanceof Group) {
    const tasks = left.unchained();
    const last = tasks.at(-1);
    if (last === undefined) return next as Signature;
    if (!(last instanceof Chord)) return chainOf([...tasks, next as Signature], left);
    appendToBody(last as Chord, next as Signature);
    return chainOf(tasks, left);
  }
  const last = left.tasks.at(-1);
  if (last instanceof Group) {
    const copy = left.clone();
    const { tasks } = copy;
    const chord = new Chord(tasks.pop(), next, {}, left.app);
    const before = tasks.at(-1);
    // The chain's trailing group and `next` have just become a new chord. If the member before it is a chord too, append
    // the new chord to that chord's body instead of adding a member to the chain.
    if (before instanceof Chord) appendToBody(before as Chord, chord);
    else tasks.push(chord);
    return copy;
  }
  if (last instanceof Chord && !(next instanceof Chord)) {
    const copy = left.clone();
    appendToBody(copy.tasks.at(-1) as unknown as Chord, next);
    return copy;
  }
  return chainOf([...left.unchained(), next], left);
}

/** Appends a signature to the chord's body and returns the chord. */
function appendToBody(chord: Chord, next: Signature): Signature {
  chord.body = chord.body === null ? next : pipe(chord.body, next);
  return chord;
}

function chainOf(tasks: Signature[], like: Signature): Signature {
  return new Chain(tasks, {}, like.app);
}
