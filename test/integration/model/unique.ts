/** The model's rule for unique tasks (docs/write/unique.md). */
import {
  end,
  isWaiting,
  kindOf,
  REVOKED,
  siblings,
  type Call,
  type Choose,
  type Model,
  type Outcome,
} from './model.ts';

/** False: the call has ended as a duplicate, or waits for the key. */
export function passesUnique(model: Model, call: Call, choose: Choose): boolean {
  const { unique, until } = kindOf(model, call);
  if (unique === 'none' || call.hasKey || call.needsNoKey) return true;
  const others = siblings(model, call).filter((other) => other !== call);
  // With `until: 'started'` a resumed job has the key if that was free at its resume, and else runs without it.
  if (call.isResumed && until === 'started') {
    call.hasKey = !others.some(({ hasKey }) => hasKey) && choose([true, false]);
    call.needsNoKey = !call.hasKey;
    return true;
  }
  const outcome = call.isResumed || call.isRerun ? undefined : outcomeAsDuplicate(model, call, others, choose);
  if (outcome !== undefined && outcome !== null) {
    end(model, call, outcome);
    return false;
  }
  const isBehindNext =
    unique === 'after' && call.isRerun && others.some((other) => other.waitsForKey && !other.isRerun);
  if (outcome === null || isBehindNext || others.some(({ hasKey }) => hasKey)) {
    Object.assign(call, { place: 'parked', waitsForKey: true, isInOrder: false });
    return false;
  }
  // If the holder is gone without an outcome, any of those that joined it runs instead.
  const rivals = others.filter((other) => !other.needsNoKey && (other.waitsForKey || other.place === 'queued'));
  const heir = unique === 'join' && call.waitsForKey ? choose([call, ...rivals]) : call;
  Object.assign(heir, { hasKey: true, waitsForKey: false });
  return heir === call;
}

/** Null: it has joined a run that goes on. Undefined: nothing has decided its outcome. */
function outcomeAsDuplicate(model: Model, call: Call, others: Call[], choose: Choose): Outcome | null | undefined {
  const { unique } = kindOf(model, call);
  const ran = model.releases.find(({ kind, key, at }) => kind === call.kind && key === call.key && at > call.sentAt);
  if (unique === 'join') return ran?.outcome;
  if (unique === 'skip') return ran !== undefined || others.some(({ hasKey }) => hasKey) ? REVOKED : undefined;
  // A call replaces older ones that wait as soon as a worker receives it.
  const newer = others.filter(({ sentAt, isRerun }) => sentAt > call.sentAt && !isRerun);
  const isListed = (other: Call): boolean => other.place === 'queued' && !other.hasKey && !other.waitsForKey;
  if (newer.some((other) => other.place === 'running' || (isWaiting(other) && !isListed(other)))) return REVOKED;
  // Only one worker that takes both from the list is sure to receive the older one first.
  const isFirst = model.workers.length === 1 && call.place === 'queued' && call.listedAt !== null;
  const mayBeReceived = (other: Call): boolean =>
    other.diedUnseen || (isListed(other) && (!isFirst || other.listedAt === null));
  return newer.some(mayBeReceived) ? choose([undefined, REVOKED]) : undefined;
}
