/** Random scenarios. A step names its call by a number, which `actionsOf` resolves among the calls that it applies to. */
import * as fc from 'fast-check';
import {
  AMPLE_SLOTS,
  callsIn,
  hasFreeSlot,
  isAttended,
  isServed,
  isThrottled,
  isWaiting,
  kindOf,
  QUEUES,
  siblings,
  type Action,
  type Call,
  type DebounceTiming,
  type Kind,
  type Model,
  type Queue,
  type Setup,
} from './model.ts';

/** With more calls that may start, there are too many orders to try. */
const MAX_WAITING = 6;

function weighted<const T extends string>(weights: Readonly<Record<T, number>>): fc.Arbitrary<T> {
  return fc.constantFrom(
    ...Object.entries<number>(weights).flatMap(([name, weight]) => Array<T>(weight).fill(name as T)),
  );
}

const kind: fc.Arbitrary<Kind> = fc
  .record({
    limit: weighted({ none: 1, one: 2, ordered: 2 }),
    hasRate: fc.constantFrom(false, false, false, false, true),
    rateLimit: weighted({ none: 4, high: 1, hourly: 1 }),
    unique: weighted({ none: 3, skip: 1, join: 1, after: 1 }),
    until: weighted({ done: 2, started: 1 }),
    acksLate: fc.boolean(),
    isJob: fc.constantFrom(false, false, true),
  })
  // A task cannot have both rates.
  .map((each) => (each.hasRate ? { ...each, rateLimit: 'none' } : each));

const setup: fc.Arbitrary<Setup> = fc
  .record({
    kinds: fc.array(kind, { minLength: 1, maxLength: 2 }),
    workers: fc.constantFrom(1, 2),
    slots: fc.constantFrom(1, 2, AMPLE_SLOTS, AMPLE_SLOTS),
    prefetchMultiplier: fc.constantFrom(1, 4),
    isFair: fc.constantFrom(false, false, false, true),
    hasDeadLetters: fc.boolean(),
    replies: weighted({ prompt: 1, delayed: 2, dropped: 2 }),
    seed: fc.nat(9999),
  })
  // The model knows the tokens of only one worker.
  .map((each) => (each.kinds.some(({ rateLimit }) => rateLimit === 'hourly') ? { ...each, workers: 1 } : each));

const step = fc.record({
  do: weighted({
    send: 12,
    burst: 3,
    end: 12,
    revoke: 4,
    'resume job': 3,
    requeue: 1,
    rerun: 3,
    debounce: 5,
    pause: 3,
    python: 2,
    purge: 1,
    restart: 2,
    kill: 1,
  }),
  number: fc.nat(1000),
  key: weighted({ a: 3, b: 1 }),
  queue: weighted({ celery: 3, other: 1 }),
  timing: weighted({ now: 10, soon: 1, later: 2, expired: 1, brief: 1, 'time-limited': 1 }),
  ending: weighted({
    succeed: 4,
    fail: 2,
    retry: 2,
    'retry later': 1,
    'retry with another key': 1,
    replace: 2,
    'replace with another key': 1,
    pause: 3,
  }),
  flag: fc.boolean(),
});

const scenario = fc.record({
  setup,
  steps: fc.array(step, { minLength: 20, maxLength: 40, size: 'max' }),
});

export type Step = (typeof step extends fc.Arbitrary<infer T> ? T : never) & {
  /** The calls that the step made or chose when it was first played. It keeps them when other steps are left out. */
  readonly labels?: readonly string[];
  /** Takes the place of `do`. */
  readonly incident?: 'outage' | 'lose writes' | 'revoke and send';
};

export interface Scenario {
  readonly setup: Setup;
  readonly steps: readonly Step[];
}

/** Only every fourth scenario has incidents, because an outage takes as long as all other steps. */
export async function scenarioOf(seed: number): Promise<Scenario> {
  // The seeds of model.long.test.ts were chosen with the default bias. `fc.unbiased()` would change what they reach.
  const sampled = (await fc.sample(scenario, { numRuns: 1, seed }))[0] as Scenario;
  if (seed % 4 !== 0) return sampled;
  const outageAt = sampled.steps.findLastIndex((each) => each.do === 'send');
  const steps = sampled.steps.flatMap((each, i): Step[] => {
    if (i === outageAt) return [each, { ...each, incident: 'outage' }];
    if (i % 8 === 2) return [each, { ...each, incident: 'lose writes' }];
    return i % 4 === 0 ? [{ ...each, incident: 'revoke and send' }, each] : [each];
  });
  return { setup: { ...sampled.setup, hasIncidents: true }, steps };
}

/** Returns the actions of a step, which are done without a pause. There are none if the step does not apply now. */
export function actionsOf(model: Model, step: Step): Action[] {
  const { number, ending, flag, labels } = step;
  const on = (applies: (call: Call) => boolean, actions: (call: Call) => Action | Action[]): Action[] => {
    const calls = model.calls.filter((call) => applies(call) && (labels?.includes(call.label) ?? true));
    const call = calls[number % calls.length];
    return call === undefined ? [] : [actions(call)].flat();
  };
  const running = callsIn(model, 'running');
  const worker = number % model.setup.workers;
  const resume = model.paused.slice(0, 1).map((queue): Action => ({ do: 'resume queue', queue }));
  // A dead letter counts as sent when a worker receives it. A failed job is restarted by its manager.
  const mayRunAgain = (call: Call): boolean => isAttended(model, call) && !kindOf(model, call).isJob;
  switch (step.incident ?? step.do) {
    case 'outage':
      return running.length === 0 ? [] : [{ do: 'outage', labels: running.map(({ label }) => label) }];
    case 'lose writes':
      // What another call did between the snapshot and the loss would be undone too, so none may be able to move.
      if (model.calls.some((call) => call.lingers !== false || (isWaiting(call) && !call.isForLater))) return [];
      return on(
        (call) => call.place === 'running' && call.body === null && isAttended(model, call),
        ({ label }) => ({ do: 'lose writes', label }),
      );
    case 'revoke and send':
      return sends(model, step, 1)
        .filter((send) => isAttended(model, send))
        .map((send) => ({ ...send, timing: number % 3 === 0 ? 'revoked by stamp' : 'revoked by id' }));
    case 'send':
      return sends(model, step, 1);
    case 'burst':
      return sends(model, { ...step, timing: 'now', flag: false }, 3);
    case 'end':
      if (running.length === 0) return model.workers.length === 0 ? [{ do: 'start', worker: 0 }] : resume;
      return on(
        ({ place }) => place === 'running',
        (call) => ({ do: 'end', label: call.label, ending: mayEnd(model, call, ending) ? ending : 'succeed' }),
      );
    case 'revoke':
      return on(
        (call) => isWaiting(call) || call.place === 'running',
        ({ label, hasStamp }) => ({ do: 'revoke', label, by: flag && hasStamp ? 'stamp' : 'id' }),
      );
    case 'resume job':
      return on(
        ({ place }) => place === 'paused',
        ({ label }) => ({ do: 'resume job', label }),
      );
    case 'requeue':
      return on(
        (call) => call.place === 'dead-letter' && mayRunAgain(call),
        ({ label }) => ({ do: 'requeue', label }),
      );
    case 'rerun':
      // A running call fails first, and its caller reruns it the moment that it sees the failure.
      return on(
        (call) => (call.hasFailed || (call.place === 'running' && !isJoined(model, call))) && mayRunAgain(call),
        ({ label, hasFailed }) => [
          ...(hasFailed ? [] : [{ do: 'end', label, ending: 'fail' } as const]),
          { do: 'rerun', label },
        ],
      );
    case 'debounce': {
      const timing = number % 3 === 0 ? 'debounced for later' : 'debounced';
      const again = on(
        (call) => call.isDebounced && call.runs === 0 && isWaiting(call) && mayBeReplaced(model, call, timing),
        (call) => ({
          do: 'debounce again',
          label: call.label,
          queue: queueOf(model, call, step),
          timing,
          isRaced: flag,
        }),
      );
      const isNew = again.length === 0 && !model.calls.some(({ label }) => labels?.includes(label));
      return isNew ? sends(model, { ...step, flag: false }, 1, timing) : again;
    }
    case 'pause':
      return [{ do: model.paused.includes(step.queue) ? 'resume queue' : 'pause queue', queue: step.queue }];
    case 'python':
      return takeover(model);
    case 'purge':
      return [{ do: 'purge' }];
    case 'restart':
      if (!model.workers.includes(worker)) return [{ do: 'start', worker }];
      // A warm stop would wait for the runs.
      return running.every((call) => call.worker !== worker) ? [{ do: 'stop', worker }] : resume;
    case 'kill':
      if (!model.workers.includes(worker)) return [{ do: 'start', worker }];
      // Some worker must recover its messages.
      return [{ do: model.workers.length > 1 && flag ? 'kill' : 'kill and start', worker }];
  }
}

function sends(
  model: Model,
  step: Step,
  count: number,
  debounce?: 'debounced' | 'debounced for later',
): Extract<Action, { do: 'send' }>[] {
  if (model.calls.filter((each) => isWaiting(each) && !each.isForLater).length + count > MAX_WAITING) return [];
  const kind = step.number % model.setup.kinds.length;
  const call = { kind, key: step.key, queue: queueOf(model, { kind }, step) };
  const { unique, limit } = kindOf(model, call);
  // The model has no rule for a unique key that is taken at an unknown time, unless the call can be no duplicate.
  const isUnknown = count > 1 || debounce === 'debounced for later' || (debounce !== undefined && unique === 'after');
  if (isUnknown && unique !== 'none') return [];
  // The rules of `keepOrder` and of unique keys assume one list.
  const mayBeLow = unique === 'none' && limit !== 'ordered' && debounce === undefined;
  const priority = mayBeLow && step.number % 5 < 2 ? 9 : 0;
  const timing = debounce ?? (step.timing === 'brief' && !mustWait(model, call) ? 'now' : step.timing);
  const labels = step.labels ?? Array.from({ length: count }, (_, i) => `t${model.calls.length + i + 1}`);
  const isNew = (label: string): boolean => model.calls.every((each) => each.label !== label);
  return labels.filter(isNew).map((label) => ({ do: 'send', label, ...call, timing, priority, inChord: step.flag }));
}

/** The model knows the order in which calls meet a unique key or the tokens of `rate_limit` only within one queue. */
function queueOf(model: Model, call: Pick<Call, 'kind'>, step: Step): Queue {
  const { unique, rateLimit } = kindOf(model, call);
  return unique === 'none' && rateLimit !== 'hourly' ? step.queue : (QUEUES[call.kind] as Queue);
}

/** The model has no rule for a debounced call that loses its unique key, or takes it before it is due. */
function mayBeReplaced(model: Model, call: Call, timing: DebounceTiming): boolean {
  return kindOf(model, call).unique === 'none' || (timing === 'debounced' && !call.hasKey);
}

/** Python ignores a pause, so it has a queue to itself if that is paused or has no other worker. */
function takeover(model: Model): Action[] {
  // Python would wait for an ETA, and knows nothing of jobs or of revokes that it did not receive.
  const isPlain = (call: Call): boolean => !call.isForLater && !call.isTimeLimited && !kindOf(model, call).isJob;
  for (const queue of QUEUES.filter((each) => !isServed(model, { queue: each }))) {
    const calls = model.calls.filter((call) => call.queue === queue);
    const listed = calls.filter(({ place }) => place === 'queued');
    if (listed.length > 0 && listed.every(isPlain) && calls.every(({ lingers }) => lingers !== 'waiting'))
      return [{ do: 'python takes over', queue, labels: listed.map(({ label }) => label) }];
  }
  return [];
}

/** Duplicates read the outcome that they share a moment after it is stored, and a prompt rerun resets it. */
function isJoined(model: Model, call: Call): boolean {
  return kindOf(model, call).unique === 'join' && siblings(model, call).some(isWaiting);
}

/** The next action that brings the scenario to its end; null at the end. */
export function closingAction(model: Model): Action | null {
  if (model.workers.length === 0) return { do: 'start', worker: 0 };
  if (model.paused[0] !== undefined) return { do: 'resume queue', queue: model.paused[0] };
  for (const { label, place, isForLater } of model.calls) {
    if (place === 'running') return { do: 'end', label, ending: 'succeed' };
    if (place === 'paused') return { do: 'resume job', label };
    if (place === 'parked' && isForLater) return { do: 'revoke', label, by: 'id' };
  }
  return model.hasRates ? { do: 'lift rates' } : null;
}

/** Whether a new call cannot start, and takes no unique key that another call could meet. */
function mustWait(model: Model, call: Pick<Call, 'kind' | 'key' | 'queue'>): boolean {
  const { limit, unique } = kindOf(model, call);
  if (!isServed(model, call)) return true;
  if (unique !== 'none' || isThrottled(model, call)) return false;
  return !hasFreeSlot(model) || (limit !== 'none' && siblings(model, call).some(({ place }) => place === 'running'));
}

/** The product leaves open what becomes of duplicates that wait for a task which gives up its key without an outcome. */
function mayEnd(model: Model, call: Call, ending: Step['ending']): boolean {
  const { isJob, unique } = kindOf(model, call);
  if (isJob && ending.startsWith('replace')) return false;
  if (ending !== 'pause' && !ending.endsWith('another key')) return true;
  return (isJob || ending !== 'pause') && (unique === 'none' || !siblings(model, call).some(isWaiting));
}
