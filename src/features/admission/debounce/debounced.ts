/**
 * Implements the `debounce` option in Redis. Each call is parked (stored in Redis until it is due) like an ETA task, and
 * deletes the message of the pending call with the same debounce name. A record per name identifies the latest call:
 *
 *   state of that call  its message                                       the next call
 *   waiting             is parked, in a wait list, or held by a celeriac  replaces it
 *                       worker that has not started it
 *   requeued            is in a list of its queue, or in an inbox         searches those lists, and replaces it
 *   pinned              is held by a worker that is about to start it,    waits until it is closed or waits again,
 *                       and checks its limits and unique key              for at most a second
 *   closed              has started or ended, is revoked or purged, or    is a new task
 *                       is held by a Python worker
 *
 * Each call waits anew, and then joins the back of any line. After `maxWait`, steady calls would starve the task that
 * way. So such a call *takes over the turn* instead: it gets the pending message's delivery tag, and overwrites it.
 *
 * Its arguments may need another permit or unique key. A worker that finds such a call therefore *pins* it while it
 * acquires those, or steady calls would outdate each check. If the call must wait again, it is no longer pinned.
 *
 * A worker closes the record just before it starts the task (features/admission/worker/debounce-gate.ts), so a call is either
 * replaced or run. A call that is older than the recorded one changes nothing, however late or often it reaches
 * Redis.
 */
import { randomUUID } from 'node:crypto';
import { encodeEnvelope, type Envelope } from '../../../protocol/envelope.ts';
import { entryText } from '../../../protocol/redelivery.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import * as reply from '../../../redis/scripting/reply.ts';
import { defineScript } from '../../../redis/scripting/script.ts';
import { pause } from '../../../util/async/sleep.ts';
import { textOrNull } from '../../../util/values/text-or-null.ts';
import type { BrokerKeys } from '../../../broker/base/keys.ts';
import type { PlaceSettings } from '../../../broker/places/place.ts';
import { Places } from '../../../broker/places/places.ts';
import { admissionKeys } from '../keys.ts';
import { markOf, type SendMarks } from '../../../broker/routing/send-marks.ts';

/** The message property with the debounce name. Unlike a header, it is not copied to retries and other tasks. */
export const DEBOUNCE_PROPERTY = 'celeriac_debounce';

/** The property of a message that has taken over a turn. Its value differs among the messages with one delivery tag. */
export const TURN_PROPERTY = 'celeriac_debounce_turn';

/** The property that says when a call has taken over a turn, in Unix seconds by Redis' clock. */
const TURN_AT_PROPERTY = 'celeriac_debounce_at';

/** Returns the debounce name of a message, or null if it is not a debounced call. */
export function debounceNameOf({ properties }: Pick<Envelope, 'properties'>): string | null {
  return textOrNull(properties[DEBOUNCE_PROPERTY]);
}

/** Returns when a call has taken over a turn, or null. Its message has the position of an older call. */
export function turnTimeOf({ properties }: Pick<Envelope, 'properties'>): number | null {
  const at = Number(properties[TURN_AT_PROPERTY]);
  return at > 0 ? at : null;
}

/** One call with the `debounce` option. */
export interface DebouncedCall {
  /** `<task>:<debounce key>` */
  readonly name: string;
  readonly queue: string;
  /** Seconds that must pass without another call before the task runs. */
  readonly wait: number;
  /** Maximum delay in seconds, measured from the first call. */
  readonly maxWait?: number | undefined;
}

/** Orders the calls: those of one sender by `number`, others by `at`. */
interface CallTime {
  readonly sender: string;
  readonly number: number;
  /** When the call was made, in Unix seconds by Redis' clock. Never earlier than that, and null until Redis is asked. */
  readonly at: number | null;
}

/** The call that a new one replaces. */
interface PendingCall {
  readonly id: string;
  /** Its delivery tag, if the new call takes over its turn. */
  readonly turn?: string | undefined;
  /** Its message and the lists that may contain it, if it is not in `unacked`. */
  readonly listed?: { readonly lists: readonly string[]; readonly raw: string };
}

/** A call that is ready to be stored. */
export interface DebounceRequest extends DebouncedCall {
  readonly time: CallTime;
  readonly waiting: PendingCall | null;
  /** Time until the pending call's `maxWait` is over. */
  readonly secondsLeft: number;
}

/** A reply that took longer than this says too little about the time of the call, so Redis is asked again. */
const PROMPT_REPLY_MS = 100;
/** The interval at which a sender checks whether the pending call is still pinned. */
const PINNED_POLL_MS = 5;

function keysOf(keys: BrokerKeys, name: string): string[] {
  return [
    admissionKeys.debounce(keys, name),
    keys.unacked,
    keys.unackedIndex,
    keys.members,
    keys.revoked,
    keys.revokeLog,
  ];
}

function argsOf(keys: BrokerKeys, { queue, maxWait }: DebouncedCall, time: CallTime): (string | number)[] {
  return [keys.own, queue, maxWait ?? '', time.sender, time.number, time.at?.toFixed(6) ?? ''];
}

const FIND_DEBOUNCED = defineScript({
  file: 'features/admission/debounce/lua/find-debounced.lua',
  call: (keys: BrokerKeys, call: DebouncedCall, time: CallTime) => ({
    keys: keysOf(keys, call.name),
    args: argsOf(keys, call, time),
  }),
  reply: reply.record({
    now: reply.decimal,
    state: reply.text,
    id: reply.text,
    tag: reply.text,
    queue: reply.text,
    since: reply.decimal,
    isMarked: reply.flag,
  }),
});

const DEBOUNCE = defineScript({
  file: 'features/admission/debounce/lua/debounce.lua',
  call: (keys: BrokerKeys, request: DebounceRequest, envelope: Envelope) => {
    const { name, queue, wait, time, waiting } = request;
    return {
      keys: [...keysOf(keys, name), keys.expiry, admissionKeys.debounced(keys), ...(waiting?.listed?.lists ?? [])],
      args: [
        ...argsOf(keys, request, time),
        String(envelope.headers['id']),
        String(envelope.properties['delivery_tag']),
        encodeEnvelope(envelope),
        entryText('', queue).slice(1),
        wait,
        waiting?.id ?? '',
        waiting?.listed?.raw ?? '',
        waiting?.turn === undefined ? '' : '1',
      ],
    };
  },
  reply: reply.flag,
});

/** What to do with the record if a later call has taken over the turn of the one that a worker wants to close. */
export type OnNewer = 'close' | 'pin' | 'leave';

/**
 * Closes the record of a delivered call. `exists` is false if a later call has deleted its message. `newer` is the entry
 * of a later call that has taken over its turn, and `version` is that entry's.
 *
 * @param version - the message's TURN_PROPERTY, or ''.
 */
export const CLOSE_DEBOUNCED = defineScript({
  file: 'features/admission/debounce/lua/close-debounced.lua',
  call: (keys: BrokerKeys, name: string, field: string, version: string, onNewer: OnNewer) => ({
    keys: [admissionKeys.debounce(keys, name), keys.unacked, keys.expiry, admissionKeys.debounced(keys)],
    args: [field, version, onNewer],
  }),
  reply: reply.record({ exists: reply.flag, newer: reply.optional(reply.text), version: reply.text }),
});

/** Records the unique key of a delivered call. Returns the key of a call that it has overwritten, until that is `released`. */
export const NOTE_UNIQUE_KEY = defineScript({
  file: 'features/admission/debounce/lua/note-unique-key.lua',
  call: (keys: BrokerKeys, name: string, field: string, key: string, released: string) => ({
    keys: [admissionKeys.debounce(keys, name), keys.expiry],
    args: [field, key, released],
  }),
  reply: reply.optional(reply.text),
});

export class Debounced {
  readonly #redis: RedisPort;
  readonly #marks: SendMarks;
  readonly #settings: PlaceSettings;
  readonly #sender = randomUUID();
  #calls = 0;

  constructor(redis: RedisPort, marks: SendMarks, settings: PlaceSettings) {
    this.#marks = marks;
    this.#redis = redis;
    this.#settings = settings;
  }

  /**
   * Makes a call, and returns the id of the task that will run it or a newer call.
   *
   * @param send - builds the message and passes it to `park`. Returns its task id, or null if `park` returned false.
   */
  async call(call: DebouncedCall, send: (request: DebounceRequest) => Promise<string | null>): Promise<string> {
    const calledAtMs = performance.now();
    let time: CallTime = { sender: this.#sender, number: (this.#calls += 1), at: null };
    for (;;) {
      const last = await FIND_DEBOUNCED.run(this.#redis, this.#settings.keys, call, time);
      const { now, state, id } = last;
      const secondsLeft = last.since + (call.maxWait ?? Infinity) - now;
      const turn = secondsLeft <= 0 && last.isMarked && last.queue === call.queue ? last.tag : undefined;
      if (state === 'newer') return id;
      if (time.at === null) time = { ...time, at: await this.#timeOf(calledAtMs, now) };
      if (state === 'pinned') {
        await pause(PINNED_POLL_MS);
        continue;
      }
      const waiting = state === 'requeued' ? await this.#search(last, turn) : state === 'waiting' ? { id, turn } : null;
      const sent = await send({ ...call, time, waiting, secondsLeft });
      if (sent !== null) return sent;
    }
  }

  /**
   * Stores a call in Redis until it is due, replacing the pending one. Returns false, and writes nothing, if the pending
   * call has changed since `call` looked it up.
   */
  park(envelope: Envelope, request: DebounceRequest): Promise<boolean> {
    const { name, time, waiting } = request;
    const properties = {
      ...envelope.properties,
      [DEBOUNCE_PROPERTY]: name,
      ...(waiting?.turn !== undefined && {
        delivery_tag: waiting.turn,
        [TURN_PROPERTY]: `${time.sender} ${time.number}`,
        [TURN_AT_PROPERTY]: time.at?.toFixed(6) ?? null,
      }),
    };
    return this.#marks.send({
      run: (redis) => DEBOUNCE.run(redis, this.#settings.keys, request, { ...envelope, properties }),
      mark: markOf(envelope.headers),
    });
  }

  /** Returns Redis' time at the moment of the call, given the time in the first reply. That may have been resent. */
  async #timeOf(calledAtMs: number, replied: number): Promise<number> {
    const elapsedMs = performance.now() - calledAtMs;
    if (elapsedMs <= PROMPT_REPLY_MS) return replied;
    const [seconds, micros] = (await this.#redis.command('TIME')) as [string, string];
    return Math.min(replied, Number(seconds) + Number(micros) / 1e6 - elapsedMs / 1000);
  }

  async #search(
    { id, tag, queue }: Record<'id' | 'tag' | 'queue', string>,
    turn?: string,
  ): Promise<PendingCall | null> {
    const { keys, prioritySteps } = this.#settings;
    const places = new Places(this.#redis, this.#settings);
    const { found } = await places.find([id], { queues: [queue], places: ['queued', 'arriving'] });
    // A Python worker may have run the call. Its retry or replacement has the same id, but another tag.
    const message = found.find(({ envelope }) => envelope.properties['delivery_tag'] === tag);
    if (message?.place === 'queued') return { id, turn, listed: { lists: [message.list], raw: message.raw } };
    if (message?.place !== 'arriving' || !(await this.#closesRecords(message.instance))) return null;
    // A worker claims a message in its inbox by its text, so that one is not overwritten. It has not waited for a turn.
    const lists = prioritySteps.map((step) => keys.inbox(message.instance, keys.list(queue, step)));
    return { id, listed: { lists, raw: message.raw } };
  }

  /** False for `celeriac migrate`, which passes a call on without closing its record. */
  async #closesRecords(instance: string): Promise<boolean> {
    return (await this.#redis.command('HEXISTS', this.#settings.keys.member(instance), 'debounce')) === 1;
  }
}
