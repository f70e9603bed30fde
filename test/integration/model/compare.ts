/** Compares what a user can see of the calls with one state of the model. */
import { lacksToken } from './gates.ts';
import { isOpen, isOutOfTokens, possibleReservers } from './limits.ts';
import {
  callsIn,
  hasFreeSlot,
  isAttended,
  isFair,
  isInWorker,
  isScheduledInList,
  isServed,
  isThrottled,
  kindOf,
  siblings,
  type Call,
  type Model,
} from './model.ts';
import type { Sight } from './world.ts';

/** By label. A call without a sight is not compared. */
export type Sights = ReadonlyMap<string, Sight>;

export function differences(model: Model, sights: Sights): string[] {
  return model.calls.flatMap((call) => {
    const sight = sights.get(call.label);
    return sight === undefined ? [] : differencesOf(model, call, sight, sights);
  });
}

function differencesOf(model: Model, call: Call, sight: Sight, sights: Sights): string[] {
  const { why, runs, state, value, body, worker } = sight;
  const found: string[] = [];
  const check = (what: string, real: unknown, ...allowed: unknown[]): void => {
    if (!allowed.includes(real))
      found.push(`${call.label}: ${what} is ${String(real)}, not ${allowed.join(' or ')}. ${why.summary}`);
  };
  check('the number of runs', runs, call.runs);
  if (call.lingers !== false) {
    // A purge notifies no caller, so for a resumed job only the new id may have the state REVOKED.
    const isPurged = call.lingers === 'purged' && (why.place === 'unknown' || why.state === 'REVOKED');
    check('being dead', why.willBeDiscarded !== null || state === 'REVOKED' || isPurged, true);
    return found;
  }
  check('the place', why.place, ...placesOf(model, call));
  const reasons = reasonsOf(model, call);
  const reservations = possibleReservers(model, call).map(({ label }) => `limit (reserved: ${sights.get(label)?.id})`);
  if (reasons.includes('limit')) check('the reason', why.waitsFor?.kind, ...reasons);
  else if (reasons.length > 0) check('the reason', reasonWithHolders(why), ...reasons, ...reservations);
  if (why.waitsFor?.kind === 'unique' && reasons.includes('unique')) {
    const holders = siblings(model, call).filter(({ hasKey, needsNoKey }) => hasKey || needsNoKey);
    check('the holder of the key', why.waitsFor.holder, ...holders.map(({ label }) => sights.get(label)?.id));
  }
  if (isInWorker(call)) {
    check('the worker', worker, ...(call.worker === null ? model.workers : [call.worker]));
    const busy = callsIn(model, 'running').filter(({ label }) => sights.get(label)?.worker === worker).length;
    if (call.place === 'running') {
      check('the worker that started it', sight.startedBy, worker);
      check('having a slot', busy <= model.setup.slots, true);
    } else if (!lacksToken(model, call)) check("the number of its worker's runs", busy, model.setup.slots);
  }
  if (call.outcome !== null) check("the caller's state", state, call.outcome.state);
  else if (call.isRerun && call.place !== 'gone')
    check("the caller's wait", ['SUCCESS', 'FAILURE'].includes(state), false);
  if (call.outcome?.state === 'SUCCESS') check("the caller's value", value, call.outcome.value);
  // The body needs a slot too, and a full worker may have reserved it.
  const mayWait = call.body === 'SUCCESS' && callsIn(model, 'running').length >= model.setup.slots;
  if (model.workers.length > 0)
    check("the state of the chord's body", body, call.body, ...(mayWait ? ['PENDING'] : []));
  return found;
}

function placesOf(model: Model, call: Call): string[] {
  // A call that was woken is due, and no longer waits for the key, even if no worker takes it.
  if (call.place === 'parked' && call.waitsForKey)
    return isAttended(model, call) ? ['limited'] : ['limited', 'scheduled'];
  if (call.place === 'parked' || isScheduledInList(model, call)) return ['scheduled'];
  // A purged job is cancelled if its sender or a worker has registered it. A lost job fails.
  if (call.place === 'gone') return call.runs > 0 || kindOf(model, call).isJob ? ['unknown', 'ended'] : ['unknown'];
  return [call.place];
}

function reasonWithHolders({ waitsFor }: Sight['why']): string | undefined {
  if (waitsFor?.kind !== 'limit') return waitsFor?.kind;
  return `limit (${waitsFor.holders.map(({ state, taskId }) => `${state}: ${taskId}`).join(', ')})`;
}

/** Returns the reasons that `why` may give for a wait. Empty if the model predicts none. */
function reasonsOf(model: Model, call: Call): string[] {
  if (call.place === 'paused') return ['job-resume'];
  if (call.place === 'reserved') return [lacksToken(model, call) ? 'limit' : 'slot'];
  if (call.place !== 'queued' && call.place !== 'parked' && call.place !== 'limited') return [];
  if (call.waitsForKey) return isAttended(model, call) ? ['unique'] : [];
  if (call.isForLater) return ['time'];
  if (model.paused.includes(call.queue)) return ['queue-resume'];
  if (!isServed(model, call)) return ['consumer'];
  if (call.place === 'queued') return [isOutOfTokens(model, call) ? 'limit' : 'slot'];
  if (call.place === 'parked') return ['time'];
  // A call stays in the wait list of its turn, or of a limit that has opened, until a slot is free.
  const turn = isFair(model, call) ? ['turn'] : [];
  if (isOutOfTokens(model, call)) return ['limit', ...turn];
  if (isOpen(model, call)) return ['slot', ...turn];
  // The call that retains this key's permit may lack only a slot itself.
  if (siblings(model, call).some(({ place, keepsPlace }) => place === 'limited' && keepsPlace))
    return ['limit', 'slot', ...turn];
  return isFair(model, call) && (!hasFreeSlot(model) || isThrottled(model, call))
    ? ['limit', 'slot', 'turn']
    : ['limit'];
}
