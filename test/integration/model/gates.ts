/** The model's automatic transitions: a call moves from its list through the gates and wait lists into a slot. */
import { hasLimits, nextInWaitLists, noteTurn } from './limits.ts';
import {
  callsIn,
  fail,
  hasFreeSlot,
  isFair,
  isServed,
  isThrottled,
  kindOf,
  move,
  release,
  type Call,
  type Choose,
  type Model,
} from './model.ts';
import { passesUnique } from './unique.ts';

export interface Move {
  readonly gate: keyof typeof GATES;
  readonly label: string;
  /** False: the system may come to rest without it, as a worker need not prefetch. */
  readonly isCertain: boolean;
}

/** The number of a task's calls that may wait in the worker for `rate_limit`. It takes more once half have left. */
const ROOM = 4;

const GATES = { receive, admit, token, start, timeOut: fail };

export function makeMove(model: Model, { gate, label }: Move, choose: Choose): void {
  GATES[gate](model, model.calls.find((call) => call.label === label) as Call, choose);
}

/** Returns the possible next transitions, in the order of the gates. */
export function movesOf(model: Model): Move[] {
  const isFree = hasFreeSlot(model);
  const isWanted = (call: Call): boolean => hasLimits(model, call) || awaitingToken(model, call).length <= ROOM / 2;
  // A queue with `fairBy` is drained into wait lists, whether a slot is free or not.
  const isFetched = (call: Call): boolean => isFree || (isFair(model, call) && call.place === 'queued');
  // One of two workers may be full, and keep what it has reserved. compare.ts checks that it is.
  const mustStart = callsIn(model, 'running').length < model.setup.slots;
  const moves = (gate: Move['gate'], calls: Call[], isCertain: (call: Call) => boolean): Move[] =>
    calls.map((call) => ({ gate, label: call.label, isCertain: isCertain(call) }));
  return [
    ...moves('receive', nextToReceive(model), (call) => isFetched(call) && isWanted(call)),
    ...moves('admit', nextInWaitLists(model), () => isFree),
    ...moves('token', nextForToken(model), () => true),
    ...moves('start', isFree ? nextToStart(model) : [], () => mustStart),
    ...moves(
      'timeOut',
      callsIn(model, 'running').filter(({ isTimeLimited }) => isTimeLimited),
      () => true,
    ),
  ];
}

/** Whether the call is in a worker, and waits there for `rate_limit`. */
export function lacksToken(model: Model, call: Call): boolean {
  return call.place === 'reserved' && isThrottled(model, call) && !call.hasToken;
}

function awaitingToken(model: Model, { kind }: Call): Call[] {
  return model.calls.filter((call) => call.kind === kind && lacksToken(model, call));
}

function nextToReceive(model: Model): Call[] {
  // A worker skips the calls that wait for `rate_limit`.
  const isBehind = (call: Call, other: Call): boolean =>
    other.queue === call.queue &&
    other.priority <= call.priority &&
    (other.listedAt ?? Infinity) < (call.listedAt ?? 0) &&
    (other.kind === call.kind || !isThrottled(model, other));
  // Calls for which another gate is asking Redis are not counted yet, so only the others have an exact bound.
  const hasNoRoom = (call: Call): boolean =>
    awaitingToken(model, call).length >= ROOM &&
    !(call.isForLater || call.isForSoon || hasLimits(model, call) || kindOf(model, call).unique !== 'none');
  const listed = callsIn(model, 'queued');
  return [
    ...listed.filter((call) => !hasNoRoom(call) && !listed.some((other) => isBehind(call, other))),
    ...callsIn(model, 'parked').filter((call) => call.waitsForKey || !call.isForLater),
  ]
    .filter((call) => isServed(model, call))
    .toSorted((a, b) => a.sentAt - b.sentAt);
}

function nextForToken(model: Model): Call[] {
  const waiting = model.calls.filter((call) => lacksToken(model, call) && !model.usedTokens.includes(call.kind));
  return waiting.filter((call) => !waiting.some((other) => other.kind === call.kind && isAfter(model, call, other)));
}

function nextToStart(model: Model): Call[] {
  const ready = callsIn(model, 'reserved').filter((call) => !lacksToken(model, call));
  return ready.filter((call) => !ready.some((other) => isAfter(model, call, other)));
}

/** One worker starts calls in the order of their list, unless a gate holds one of them up. */
function isAfter(model: Model, call: Call, other: Call): boolean {
  const isPlain = (each: Call): boolean =>
    each.isInOrder && !hasLimits(model, each) && kindOf(model, each).unique === 'none';
  const areAlike = call.kind === other.kind || model.setup.kinds.every(({ rateLimit }) => rateLimit === 'none');
  return (
    model.setup.workers === 1 &&
    call.queue === other.queue &&
    areAlike &&
    isPlain(call) &&
    isPlain(other) &&
    other.priority <= call.priority &&
    other.sentAt < call.sentAt
  );
}

function receive(model: Model, call: Call, choose: Choose): void {
  const { isForSoon } = call;
  call.isForSoon = false;
  if (!passesUnique(model, call, choose)) return;
  if (call.isForLater || (isForSoon && choose([false, true]))) move(call, 'parked');
  else move(call, hasLimits(model, call) ? 'limited' : 'reserved');
}

function admit(model: Model, call: Call): void {
  move(call, 'reserved');
  call.keepsPlace = false;
  noteTurn(model, call);
  if (isThrottled(model, call)) token(model, call);
}

function token(model: Model, call: Call): void {
  call.hasToken = true;
  model.usedTokens = [...model.usedTokens, call.kind];
}

function start(model: Model, call: Call): void {
  const { hasRate, until } = kindOf(model, call);
  move(call, 'running');
  call.runs += 1;
  if (hasRate) model.usedRates = [...model.usedRates, { kind: call.kind, key: call.key }].toSorted(byKindAndKey);
  if (until === 'done' || !call.hasKey) return;
  release(model, call);
  call.needsNoKey = true;
}

/** Sorts the used rates, so that two orders of the same starts give the same state. */
function byKindAndKey(a: Pick<Call, 'kind' | 'key'>, b: Pick<Call, 'kind' | 'key'>): number {
  return a.kind - b.kind || a.key.localeCompare(b.key);
}
