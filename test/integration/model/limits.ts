/** The model's rules for limits and fair turns. A reserved or running call holds a permit for each of its limits. */
import {
  callsIn,
  FAIR_CONCURRENCY,
  isFair,
  isInWorker,
  isServed,
  isThrottled,
  isWaiting,
  kindOf,
  siblings,
  type Call,
  type Model,
} from './model.ts';

export function hasLimits(model: Model, call: Call): boolean {
  const { limit, hasRate } = kindOf(model, call);
  return limit !== 'none' || hasRate || isFair(model, call);
}

/** Whether the limits of its task and its queue would let one more call like this one start. */
export function isOpen(model: Model, call: Call): boolean {
  const inWorkers = model.calls.filter((each) => isInWorker(each) && each.queue === call.queue);
  const isQueueFull = isFair(model, call) && inWorkers.length >= FAIR_CONCURRENCY;
  return !isQueueFull && isOpenForTask(model, call);
}

/** Permits are taken last: a call without a token of `rate_limit` stays in Redis, and holds up no other. */
export function isOutOfTokens(model: Model, call: Call): boolean {
  return isThrottled(model, call) && model.usedTokens.includes(call.kind);
}

/** The calls that may be the next to leave their wait lists. */
export function nextInWaitLists(model: Model): Call[] {
  const ready = callsIn(model, 'limited').filter(
    (call) => isServed(model, call) && isOpen(model, call) && !isOutOfTokens(model, call) && !overtakes(model, call),
  );
  const hadTurn = (call: Call): boolean => ready.some(({ passedBy }) => passedBy?.includes(call.key) === true);
  const fair = ready.filter((call) => !call.isInOrder || !hadTurn(call));
  return fair.length > 0 ? fair : ready;
}

/**
 * Returns the calls for which the free `keepOrder` permit of this call's key may be reserved. The first call of a key
 * reserves it on joining another wait list: that of its queue's turns, or of its `rate_limit`. Whether it has joined one
 * yet depends on when a worker last polled. An expired or revoked call keeps its reservation until a worker discards it.
 */
export function possibleReservers(model: Model, call: Call): Call[] {
  const { limit, rateLimit } = kindOf(model, call);
  if (call.place !== 'limited' || limit !== 'ordered' || !isServed(model, call)) return [];
  const isFirst = (other: Call): boolean =>
    other.place === 'limited' && isOpen(model, other) && !overtakes(model, other);
  const isDeadAhead = (other: Call): boolean => other.lingers === 'waiting' && other.sentAt < call.sentAt;
  const hasOtherWaitList = (other: Call): boolean => rateLimit !== 'none' || isFair(model, other);
  return siblings(model, call).filter(
    (other) => other !== call && (isFirst(other) || isDeadAhead(other)) && hasOtherWaitList(other),
  );
}

/** No key has two turns while another key waits for nothing but its turn. */
export function noteTurn(model: Model, { key, queue }: Call): void {
  if (!isFair(model, { queue })) return;
  for (const call of model.calls)
    if (call.passedBy !== null) call.passedBy = call.key === key ? [] : [...call.passedBy, key];
}

/** A key with a call that its task's limit holds up may lose a turn, so only the other keys count. */
export function noteWhoAwaitsTurn(model: Model): void {
  if (!model.setup.isFair) return;
  const waiting = callsIn(model, 'limited').filter((call) => isFair(model, call));
  const isHeldUp = (call: Call): boolean => !isOpenForTask(model, call) || kindOf(model, call).rateLimit === 'hourly';
  for (const call of waiting)
    call.passedBy = waiting.some((each) => each.key === call.key && isHeldUp(each)) ? null : (call.passedBy ?? []);
}

/** A limit counts runs: a reserved call that does not start gives its share of the rate back. */
function isOpenForTask(model: Model, call: Call): boolean {
  const { limit, hasRate } = kindOf(model, call);
  const others = siblings(model, call).filter((other) => other !== call);
  if (limit !== 'none' && others.some((other) => isInWorker(other) || other.keepsPlace)) return false;
  if (!hasRate || !model.hasRates) return true;
  const isUsed = model.usedRates.some(({ kind, key }) => kind === call.kind && key === call.key);
  return !isUsed && !others.some(isInWorker);
}

function overtakes(model: Model, call: Call): boolean {
  const { limit, hasRate, rateLimit, unique } = kindOf(model, call);
  const others = siblings(model, call).filter(({ queue }) => queue === call.queue);
  // With `keepOrder`, nothing but the position counts: not the worker, and not the way that a message has taken.
  if (limit === 'ordered' && unique === 'none') {
    const isAhead = (other: Call): boolean => isWaiting(other) && (other.position ?? Infinity) < (call.position ?? 0);
    return !call.keepsPlace && others.some(isAhead);
  }
  // Without `keepOrder`, a task that waits for two limits can be overtaken.
  const hasTwoLimits = isFair(model, call) && (limit === 'one' || (limit === 'none' && hasRate));
  if (!call.isInOrder || hasTwoLimits) return false;
  // A call that has moved on to a second wait list is no longer passed by a more urgent one.
  const hasOneList = !isFair(model, call) && rateLimit === 'none';
  const isBefore = ({ priority, sentAt }: Call): boolean =>
    priority === call.priority ? sentAt < call.sentAt : hasOneList && priority < call.priority;
  return others.some((other) => other.place === 'limited' && other.isInOrder && isBefore(other));
}
