/** The immediate effect of each action on the model, before any automatic transition. */
import { noteWhoAwaitsTurn } from './limits.ts';
import {
  callsIn,
  end,
  fail,
  isAttended,
  isInWorker,
  isScheduledInList,
  isServed,
  isWaiting,
  kindOf,
  leave,
  move,
  REVOKED,
  type Action,
  type Call,
  type Ending,
  type Model,
  type Queue,
} from './model.ts';

export function apply(model: Model, action: Action): void {
  noteWhoAwaitsTurn(model);
  model.clock += 1;
  const waiting = model.calls.filter(isWaiting);
  act(model, action);
  for (const call of model.calls) {
    const hasDied = (waiting.includes(call) || call.sentAt === model.clock) && !isWaiting(call);
    call.diedUnseen ||= hasDied && !isAttended(model, call);
  }
  // Two workers that take from one list at once may exchange its calls.
  const listed = callsIn(model, 'queued').filter((call) => isServed(model, call));
  if (model.workers.length > 1 && listed.length > 1) for (const call of listed) call.isInOrder = false;
}

function act(model: Model, action: Action): void {
  const call = ('label' in action ? model.calls.find(({ label }) => label === action.label) : undefined) as Call;
  const sentAgain = { place: 'queued', isInOrder: false, sentAt: model.clock, listedAt: model.clock };
  switch (action.do) {
    case 'send':
      send(model, action);
      break;
    case 'end':
      endRun(model, call, action.ending);
      break;
    case 'revoke':
      revoke(model, call);
      break;
    case 'resume job':
      Object.assign(call, sentAgain, { isResumed: true, isRerun: false, needsNoKey: false });
      break;
    case 'requeue':
    case 'rerun':
      Object.assign(call, sentAgain, { outcome: null, hasFailed: false, isResumed: false, needsNoKey: false });
      Object.assign(call, { isRerun: action.do === 'rerun' || call.isDebounced, position: model.clock });
      break;
    case 'debounce again':
      move(call, 'parked');
      Object.assign(call, {
        waitsForKey: false,
        queue: action.queue,
        isForLater: action.timing === 'debounced for later',
      });
      break;
    case 'pause queue':
      model.paused = [...model.paused, action.queue];
      for (const each of callsIn(model, 'reserved')) if (each.queue === action.queue) putBack(model, each);
      break;
    case 'resume queue':
      model.paused = model.paused.filter((queue) => queue !== action.queue);
      break;
    case 'python takes over':
      runInPython(model, action.queue);
      break;
    case 'purge':
      purge(model);
      break;
    case 'outage':
      // No call is lost, and none runs again.
      break;
    case 'lose writes':
      // The worker lives on, but for this call it is as if it had died. All others keep their keys and permits.
      loseCall(model, call);
      break;
    case 'lift rates':
      model.hasRates = false;
      break;
    case 'start':
      model.workers = [...model.workers, action.worker];
      break;
    case 'stop':
    case 'kill':
      loseWorker(model, action.worker);
      model.workers = model.workers.filter((worker) => worker !== action.worker);
      // The last worker hands parked messages back, for Python workers.
      if (model.workers.length === 0)
        for (const each of callsIn(model, 'parked')) Object.assign(each, { place: 'queued', listedAt: null });
      break;
    case 'kill and start':
      loseWorker(model, action.worker);
  }
}

function send(model: Model, action: Extract<Action, { do: 'send' }>): void {
  const { label, kind, key, queue, timing, inChord, priority = 0 } = action;
  const isDebounced = timing.startsWith('debounced');
  const isAtOnce = timing === 'now' || timing === 'time-limited';
  const call: Call = {
    label,
    kind,
    key,
    queue,
    place: isDebounced ? 'parked' : 'queued',
    worker: null,
    runs: 0,
    outcome: null,
    hasFailed: false,
    body: inChord ? 'PENDING' : null,
    priority,
    sentAt: model.clock,
    listedAt: model.clock,
    isForLater: timing.endsWith('later'),
    isForSoon: timing === 'soon',
    isDebounced,
    hasStamp: !isDebounced,
    isTimeLimited: timing === 'time-limited',
    position: isAtOnce ? model.clock : null,
    isInOrder: isAtOnce,
    hasKey: false,
    waitsForKey: false,
    needsNoKey: false,
    isResumed: false,
    isRerun: isDebounced,
    keepsPlace: false,
    hasToken: false,
    passedBy: null,
    lingers: false,
    diedUnseen: false,
  };
  model.calls.push(call);
  if (timing !== 'expired' && timing !== 'brief' && !timing.startsWith('revoked')) return;
  call.lingers = timing !== 'brief' && isAttended(model, call) ? false : 'waiting';
  end(model, call, REVOKED);
}

function endRun(model: Model, call: Call, ending: Ending): void {
  switch (ending) {
    case 'succeed':
      end(model, call, { state: 'SUCCESS', value: call.label });
      break;
    case 'fail':
      fail(model, call);
      break;
    case 'pause':
      leave(model, call, 'paused');
      call.keepsPlace = kindOf(model, call).limit === 'ordered';
      break;
    // Each of these continues the call.
    case 'replace':
    case 'replace with another key':
    case 'retry':
    case 'retry later':
    case 'retry with another key':
      if (ending.startsWith('replace')) Object.assign(call, { hasStamp: false, priority: 0 });
      if (ending.endsWith('another key')) call.key = `${call.key}-${call.label}`;
      move(call, 'queued');
      call.keepsPlace = kindOf(model, call).limit === 'ordered';
      Object.assign(call, { isForLater: ending === 'retry later', isInOrder: false, listedAt: model.clock });
  }
}

/** A revoke ends a held, parked or limited call at once. A queued call ends when a worker takes it. */
function revoke(model: Model, call: Call): void {
  // A duplicate may have ended since it was last seen.
  if (call.place === 'ended') return;
  call.lingers = isInWorker(call) || (isServed(model, call) && call.place !== 'queued') ? false : 'waiting';
  end(model, call, REVOKED);
}

/** Python knows no limit and no unique key, and releases neither. For them, the calls are gone as after a purge. */
function runInPython(model: Model, queue: Queue): void {
  for (const call of callsIn(model, 'queued').filter((each) => each.queue === queue)) {
    call.runs += 1;
    end(model, call, { state: 'SUCCESS', value: call.label });
  }
}

function purge(model: Model): void {
  for (const call of model.calls) {
    if (call.lingers !== false) call.lingers = 'purged';
    if (call.place !== 'queued' && call.place !== 'limited') continue;
    if (isScheduledInList(model, call)) continue;
    if (kindOf(model, call).isJob && call.runs > 0) end(model, call, { state: 'FAILURE' });
    else leave(model, call, 'gone');
    if (call.body === 'PENDING') call.body = 'FAILURE';
  }
}

/** A call that was reserved since it was last seen has no known worker, and may be with this one. */
function loseWorker(model: Model, worker: number): void {
  model.usedTokens = [];
  for (const call of model.calls.filter((each) => isInWorker(each) && (each.worker ?? worker) === worker))
    loseCall(model, call);
}

function loseCall(model: Model, call: Call): void {
  if (call.place === 'running' && !kindOf(model, call).acksLate) leave(model, call, 'gone');
  else putBack(model, call);
}

function putBack(model: Model, call: Call): void {
  move(call, 'queued');
  Object.assign(call, { listedAt: null, isInOrder: false, keepsPlace: kindOf(model, call).limit === 'ordered' });
}
