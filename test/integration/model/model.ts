/**
 * The state of the model: two queues, one or two workers, and calls that run until a step ends them. Its rules are in
 * actions.ts, gates.ts and unique.ts. Where the product promises no order they ask `choose`, and every answer is legal.
 */

export interface Kind {
  /** `one`: `concurrency: 1` for each key. `ordered`: also `keepOrder`. */
  readonly limit: 'none' | 'one' | 'ordered';
  /** `limits.rate` is one an hour for each key, so a second start never comes. */
  readonly hasRate: boolean;
  /** Celery's `rate_limit`: too `high` to be reached, or one an hour. */
  readonly rateLimit: 'none' | 'high' | 'hourly';
  readonly unique: 'none' | 'skip' | 'join' | 'after';
  readonly until: 'done' | 'started';
  readonly acksLate: boolean;
  readonly isJob: boolean;
}

export interface Setup {
  readonly kinds: readonly Kind[];
  readonly workers: number;
  /** The concurrency of each worker. */
  readonly slots: number;
  readonly prefetchMultiplier: number;
  /** The first queue has `fairBy` the key, under a `concurrency` of FAIR_CONCURRENCY. */
  readonly isFair: boolean;
  /** A failed call becomes a dead letter. Otherwise only the history of failures has its message. */
  readonly hasDeadLetters: boolean;
  /** The fault that is injected into Redis' replies (relay.ts). The model's rules are the same in each case. */
  readonly replies: 'prompt' | 'delayed' | 'dropped';
  /** Selects the replies that are delayed or dropped. */
  readonly seed: number;
  /** The scenario has an outage, lost writes, and calls that are revoked before they are sent. Leases are short, and revokes last. */
  readonly hasIncidents?: boolean;
  /** Further settings of the celeriac workers. */
  readonly workerSettings?: Readonly<Record<string, unknown>>;
}

export const QUEUES = ['celery', 'other'] as const;
export type Queue = (typeof QUEUES)[number];

export const FAIR_CONCURRENCY = 2;
/** More slots than any scenario has calls. */
export const AMPLE_SLOTS = 50;

export type Ending =
  | 'succeed'
  | 'fail'
  | 'retry'
  | 'retry later'
  | 'retry with another key'
  | 'replace'
  | 'replace with another key'
  | 'pause';

/**
 * `later` is a day ahead, so it never comes. A `brief` call expires while it waits. Each run of a `time-limited` one
 * exceeds its hard time limit. A `revoked` one is sent as soon as the revoke of its id or stamp has returned.
 */
export type Timing =
  | 'now'
  | 'soon'
  | 'later'
  | 'expired'
  | 'brief'
  | 'time-limited'
  | 'revoked by id'
  | 'revoked by stamp'
  | DebounceTiming;
export type DebounceTiming = 'debounced' | 'debounced for later';

export type Action =
  | {
      readonly do: 'send';
      readonly label: string;
      readonly kind: number;
      readonly key: string;
      readonly queue: Queue;
      readonly timing: Timing;
      readonly inChord: boolean;
      readonly priority?: number;
    }
  | { readonly do: 'end'; readonly label: string; readonly ending: Ending }
  | { readonly do: 'revoke'; readonly label: string; readonly by: 'id' | 'stamp' }
  | {
      readonly do: 'debounce again';
      readonly label: string;
      readonly queue: Queue;
      readonly timing: DebounceTiming;
      /** An older call, whose reply was lost, is sent again after this one. */
      readonly isRaced: boolean;
    }
  | { readonly do: 'resume job' | 'requeue' | 'rerun'; readonly label: string }
  | { readonly do: 'pause queue' | 'resume queue'; readonly queue: Queue }
  /** A Python worker runs these calls, which are all that the queue's list has. */
  | { readonly do: 'python takes over'; readonly queue: Queue; readonly labels: readonly string[] }
  | { readonly do: 'start' | 'stop' | 'kill' | 'kill and start'; readonly worker: number }
  /** Redis freezes for longer than a lease, while these calls run. */
  | { readonly do: 'outage'; readonly labels: readonly string[] }
  /** This call succeeds, and Redis then loses all writes since just before that. */
  | { readonly do: 'lose writes'; readonly label: string }
  | { readonly do: 'purge' | 'lift rates' };

export type Outcome = { readonly state: 'SUCCESS'; readonly value: string } | { readonly state: 'FAILURE' | 'REVOKED' };

export interface Call {
  readonly label: string;
  readonly kind: number;
  key: string;
  queue: Queue;
  /** `gone`: purged, or lost with its worker. */
  place: 'queued' | 'parked' | 'limited' | 'reserved' | 'running' | 'paused' | 'dead-letter' | 'ended' | 'gone';
  /** Any worker may take a call, so the model does not choose one: this is the worker that was seen to have it. */
  worker: number | null;
  runs: number;
  outcome: Outcome | null;
  /** Its last run failed, so it can be rerun. A duplicate that shares a failure has had no run. */
  hasFailed: boolean;
  /** The state of its chord's body; null outside a chord. */
  body: 'PENDING' | 'SUCCESS' | 'FAILURE' | null;
  /** 0 is served first. */
  priority: number;
  sentAt: number;
  /** When it joined the back of the list. Null if it was put back. */
  listedAt: number | null;
  isForLater: boolean;
  /** Its ETA may not have come when a worker first receives it. */
  isForSoon: boolean;
  readonly isDebounced: boolean;
  /** As in Celery, a replacement does not inherit stamps. */
  hasStamp: boolean;
  readonly isTimeLimited: boolean;
  /** Its rank under `keepOrder`. Null if an ETA decides that, which the model cannot compare with a list. */
  position: number | null;
  /** It came straight from its list, so it keeps its order with others that did. */
  isInOrder: boolean;
  hasKey: boolean;
  waitsForKey: boolean;
  /** It has started with `until: 'started'`. */
  needsNoKey: boolean;
  /** A resumed job is no duplicate. */
  isResumed: boolean;
  /** A rerun is no duplicate either, but it continues nothing. A debounced call has the same role. */
  isRerun: boolean;
  /** It retains its `keepOrder` permit, between two attempts or while paused. */
  keepsPlace: boolean;
  /** It is reserved, and its hourly `rate_limit` has let it pass. */
  hasToken: boolean;
  /** The keys that had a turn while it waited for nothing but its own. Null if it does not wait so. */
  passedBy: readonly string[] | null;
  /** It is dead, but its message may stay until a worker meets it, or be `purged` before that. */
  lingers: false | 'waiting' | 'purged';
  /** It was revoked or purged, or it expired, while no worker had to look at its queue. */
  diedUnseen: boolean;
}

/** A run that has given up a unique key. Calls sent before `at` are its duplicates. */
export interface Release extends Pick<Call, 'label' | 'kind' | 'key'> {
  readonly at: number;
  /** Null while the run goes on. */
  readonly outcome: Outcome | null;
}

export interface Model {
  readonly setup: Setup;
  readonly calls: Call[];
  releases: readonly Release[];
  /** The kinds and keys that have used their rate. */
  usedRates: readonly Pick<Call, 'kind' | 'key'>[];
  /** The kinds that have used the worker's token of `rate_limit`. */
  usedTokens: readonly number[];
  hasRates: boolean;
  /** The running workers. */
  workers: readonly number[];
  paused: readonly Queue[];
  clock: number;
}

export type Choose = <T>(options: readonly T[]) => T;

export const REVOKED = { state: 'REVOKED' } as const;

export function newModel(setup: Setup): Model {
  return {
    setup,
    calls: [],
    releases: [],
    usedRates: [],
    usedTokens: [],
    hasRates: setup.kinds.some(({ hasRate, rateLimit }) => hasRate || rateLimit === 'hourly'),
    workers: Array.from({ length: setup.workers }, (_, worker) => worker),
    paused: [],
    clock: 0,
  };
}

export const isServed = ({ workers, paused }: Model, { queue }: Pick<Call, 'queue'>): boolean =>
  workers.length > 0 && !paused.includes(queue);
export const isFair = ({ setup }: Model, { queue }: Pick<Call, 'queue'>): boolean =>
  setup.isFair && queue === QUEUES[0];
export const isWaiting = ({ place }: Call): boolean => ['queued', 'parked', 'limited', 'reserved'].includes(place);
export const isInWorker = ({ place }: Call): boolean => place === 'reserved' || place === 'running';
export const kindOf = ({ setup }: Model, { kind }: Pick<Call, 'kind'>): Kind => setup.kinds[kind] as Kind;
export const callsIn = ({ calls }: Model, place: Call['place']): Call[] => calls.filter((call) => call.place === place);

export function hasFreeSlot(model: Model): boolean {
  return callsIn(model, 'running').length < model.setup.slots * model.workers.length;
}

export function isThrottled(model: Model, call: Pick<Call, 'kind'>): boolean {
  return model.hasRates && kindOf(model, call).rateLimit === 'hourly';
}

/** Whether a worker must receive a call of this kind as soon as it is in the list. */
export function isAttended(model: Model, call: Pick<Call, 'kind' | 'queue'>): boolean {
  return isServed(model, call) && hasFreeSlot(model) && !isThrottled(model, call);
}

/** The calls of the same task with the same key, the earliest first. */
export function siblings({ calls }: Model, { kind, key }: Pick<Call, 'kind' | 'key'>): Call[] {
  return calls.filter((call) => call.kind === kind && call.key === key).toSorted((a, b) => a.sentAt - b.sentAt);
}

/** The call goes to another place, and keeps its unique key. */
export function move(call: Call, place: Call['place']): void {
  Object.assign(call, { place, worker: null, hasToken: false, passedBy: null });
}

/** No worker takes a message out of a paused queue's list to park it. */
export function isScheduledInList(model: Model, call: Call): boolean {
  return call.place === 'queued' && call.isForLater && model.paused.includes(call.queue);
}

/** Moves the call, and releases its unique key and its permit. */
export function leave(model: Model, call: Call, place: Call['place']): void {
  move(call, place);
  Object.assign(call, { hasKey: false, waitsForKey: false, keepsPlace: false });
  // If the run has no outcome, the calls that joined it compete for the key again.
  if (kindOf(model, call).unique === 'join')
    model.releases = model.releases.filter(({ label, outcome }) => label !== call.label || outcome !== null);
}

export function end(model: Model, call: Call, outcome: Outcome): void {
  if (call.place === 'running') {
    if (call.hasKey) release(model, call);
    model.releases = model.releases.map((each) =>
      each.label === call.label && each.outcome === null ? { ...each, outcome } : each,
    );
  }
  leave(model, call, 'ended');
  call.outcome = outcome;
  if (call.body === 'PENDING') call.body = outcome.state === 'SUCCESS' ? 'SUCCESS' : 'FAILURE';
}

export function fail(model: Model, call: Call): void {
  end(model, call, { state: 'FAILURE' });
  call.hasFailed = true;
  if (model.setup.hasDeadLetters) call.place = 'dead-letter';
}

/** A running call gives up its unique key. */
export function release(model: Model, call: Call): void {
  const { label, kind, key } = call;
  model.releases = [...model.releases, { label, kind, key, at: model.clock, outcome: null }];
  call.hasKey = false;
}
