/**
 * Tracks which other workers are alive, and runs elections among them. Counterpart: celery/worker/consumer/gossip.py,
 * 5.6.3.
 *
 * Every worker receives the worker events of all its peers. This keeps their logical clocks in sync and reveals lost
 * workers. Elections need no coordinator: each worker acknowledges each candidate. Once a worker has received as many
 * acknowledgments as it has peers, all workers have seen the same candidates in the same order. They agree on the
 * winner, which then performs the action.
 *
 * Differs from Celery: a worker without peers wins the election, whereas Celery's worker crashes. Unfinished elections
 * are eventually discarded.
 */
import type { Config } from '../../config/config.ts';
import type { EventDispatcher } from '../../events/dispatcher.ts';
import { UnreadableEvents } from '../../events/unreadable.ts';
import type { FanoutChannels } from '../../broker/base/fanout.ts';
import type { Logger } from '../../log.ts';
import { decodeEnvelope, readBody, type Envelope } from '../../protocol/envelope.ts';
import { contentTypeOf } from '../../protocol/serializers/serializers.ts';
import type { SubscriberPort } from '../../redis/base/port.ts';
import type { LamportClock } from '../../util/values/lamport-clock.ts';
import { Peers, type Peer } from './peers.ts';
import { setInterval, setTimeout } from '../../util/async/timers.ts';

export interface GossipOptions {
  readonly nodename: string;
  readonly config: Config;
  readonly channels: FanoutChannels;
  readonly subscriber: SubscriberPort;
  readonly clock: LamportClock;
  readonly events: EventDispatcher;
  readonly accept: ReadonlySet<string>;
  readonly maxBodyBytes: number;
  readonly logger: Logger;
  /** Called when another worker joins. */
  readonly joined: (name: string) => Promise<void>;
  /** Called when another worker announces that it is shutting down. */
  readonly left: (name: string) => Promise<void>;
  /** The function to call if this worker wins an election, by election topic. */
  readonly handlers: Readonly<Record<string, (action: unknown) => Promise<unknown>>>;
}

/**
 * The worker event types to subscribe to. They are listed individually, because a Redis ACL allows a pattern
 * subscription only if its rule contains exactly the same pattern.
 */
const TYPES = ['worker.online', 'worker.heartbeat', 'worker.offline', 'worker.elect', 'worker.elect.ack'];
const CHECK_INTERVAL_MS = 5000;
/**
 * Delay before acknowledging a candidate, so that Python workers' acknowledgments arrive first. A Python worker assumes
 * that all candidates are known once enough acknowledgments have arrived, and crashes if they are not.
 */
const ACK_DELAY_MS = 300;
/** Maximum number of elections and candidates to track, so that events from other workers cannot exhaust memory. */
const MAX_ELECTIONS = 100;
const MAX_CANDIDATES = 10_000;

interface Election {
  /** True if this worker received the `election` command and is therefore taking part. */
  isParticipating: boolean;
  acks: number;
  readonly candidates: Candidate[];
}

interface Candidate {
  readonly clock: number;
  /** The candidate's identity, in the form `hostname.pid`. */
  readonly id: string;
  readonly topic: unknown;
  readonly action: unknown;
}

export class Gossip {
  readonly #options: GossipOptions;
  readonly #peers: Peers;
  readonly #elections = new Map<string, Election>();
  readonly #channels: readonly string[];
  /**
   * The content types accepted for events. As in Celery, JSON is always accepted, regardless of the task serializer.
   */
  readonly #accept: ReadonlySet<string>;
  readonly #unreadable: UnreadableEvents;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: GossipOptions) {
    this.#options = options;
    const { eventSerializer } = options.config;
    this.#accept = new Set([...options.accept, 'application/json', contentTypeOf(eventSerializer) ?? eventSerializer]);
    const { logger, channels, config, joined, left } = options;
    const logFailure = (name: string, done: Promise<void>): void => {
      done.catch((error: unknown) => logger.debug(`Could not check which queues ${name} consumes`, { error }));
    };
    this.#peers = new Peers({
      joined: (name) => {
        logger.debug(`${name} joined the party`);
        logFailure(name, joined(name));
      },
      left: (name) => {
        logger.debug(`${name} left`);
        logFailure(name, left(name));
      },
      lost: (name) => logger.info(`missed heartbeat from ${name}`),
    });
    this.#unreadable = new UnreadableEvents(logger);
    this.#channels = [...new Set(TYPES.map((type) => channels.channel(config.eventExchange, type)))];
  }

  /** The other live workers, by node name. */
  get peers(): ReadonlyMap<string, Peer> {
    return this.#peers.all;
  }

  /** Subscribes to worker events, and resolves once the subscription is active. */
  async start(): Promise<void> {
    const { subscriber } = this.#options;
    const channels = new Set(this.#channels);
    subscriber.onMessage((channel, payload) => {
      if (channels.has(channel)) this.#receive(payload);
    });
    await subscriber.subscribe(...this.#channels);
    this.#timer = setInterval(() => this.#peers.removeExpired(Date.now()), CHECK_INTERVAL_MS);
    this.#timer.unref();
  }

  /**
   * Stops checking for lost workers. Idempotent. Does not unsubscribe: the subscription ends when the connection, which
   * is shared with remote control, is closed.
   */
  stop(): void {
    clearInterval(this.#timer);
  }

  /** Handles the `election` command by announcing this worker as a candidate. */
  election(id: unknown, topic: unknown, action: unknown): void {
    if (typeof id !== 'string') return;
    const election = this.#election(id);
    election.isParticipating = true;
    election.acks = 0;
    this.#options.events.send('worker-elect', { id, topic, action, cver: 1 });
  }

  #receive(payload: Buffer): void {
    const { maxBodyBytes } = this.#options;
    const accept = this.#accept;
    try {
      const envelope = decodeEnvelope(payload.toString());
      const body = readBody(envelope, { accept, maxBytes: maxBodyBytes });
      if (body instanceof Promise) {
        body.then((read) => this.#handleEvent(envelope, read)).catch((error: unknown) => this.#unreadable.drop(error));
      } else this.#handleEvent(envelope, body);
    } catch (error) {
      this.#unreadable.drop(error);
    }
  }

  #handleEvent(envelope: Envelope, body: unknown): void {
    const { nodename, clock } = this.#options;
    // Gossip needs only worker events, which are single objects. An array is a chunk of task events: with the transport
    // option `fanout_patterns` disabled, all events share one pub/sub channel, so those arrive here too.
    if (typeof body !== 'object' || body === null || Array.isArray(body)) return;
    const event = body as Readonly<Record<string, unknown>>;
    const { type, hostname } = event;
    if (type === 'worker-elect') {
      this.#elect(event);
      return;
    }
    if (type === 'worker-elect-ack') {
      this.#acknowledged(event);
      return;
    }
    if (typeof type !== 'string' || !type.startsWith('worker-')) return;
    // An event with this worker's name from another process is a peer's.
    if ((envelope.headers['hostname'] ?? hostname) === nodename && (event['pid'] ?? process.pid) === process.pid) {
      clock.forward();
      // This worker's own event has made the same trip as those of its peers.
      this.#peers.latency.record(Date.now() - Number(event['timestamp']) * 1000, Date.now());
      return;
    }
    clock.adjust(event['clock']);
    if (typeof hostname === 'string') this.#peers.recordEvent(hostname, type, event, Date.now());
  }

  #elect({ id, clock, hostname, pid, topic, action }: Readonly<Record<string, unknown>>): void {
    const { logger, events } = this.#options;
    if (typeof id !== 'string' || typeof clock !== 'number' || typeof hostname !== 'string') {
      logger.error('election request missing field: it needs id, clock and hostname');
      return;
    }
    const { candidates } = this.#election(id);
    if (candidates.length < MAX_CANDIDATES)
      candidates.push({ clock, id: `${hostname}.${String(pid)}`, topic, action: action ?? null });
    setTimeout(() => events.send('worker-elect-ack', { id }), ACK_DELAY_MS).unref();
  }

  #acknowledged({ id }: Readonly<Record<string, unknown>>): void {
    const { logger } = this.#options;
    const election = typeof id === 'string' ? this.#elections.get(id) : undefined;
    if (typeof id !== 'string' || election?.isParticipating !== true) return;
    election.acks += 1;
    const others = this.#peers.alive(Date.now());
    if (election.acks < Math.max(1, others) || election.candidates.length === 0) return;
    this.#elections.delete(id);
    const winner = election.candidates.reduce((best, each) => (isBefore(each, best) ? each : best));
    if (winner.id !== `${this.#options.nodename}.${process.pid}`) {
      logger.info(`node ${winner.id} elected for ${pyText(id)}`);
      return;
    }
    logger.info(`I won the election ${pyText(id)}`);
    this.#act(winner);
  }

  #act({ topic, action }: Candidate): void {
    const { logger, handlers } = this.#options;
    const handler = typeof topic === 'string' && Object.hasOwn(handlers, topic) ? handlers[topic] : undefined;
    if (handler === undefined) {
      logger.error(`Unknown election topic ${pyText(topic)}`);
      return;
    }
    handler(action).catch((error: unknown) => logger.error(`Could not call ${String(topic)}`, { error }));
  }

  #election(id: string): Election {
    let election = this.#elections.get(id);
    if (election !== undefined) return election;
    if (this.#elections.size >= MAX_ELECTIONS) this.#elections.delete(this.#elections.keys().next().value as string);
    election = { isParticipating: false, acks: 0, candidates: [] };
    this.#elections.set(id, election);
    return election;
  }
}

/**
 * Orders candidates like Celery's LamportClock.sort_heap. The lower clock wins. On a tie the smaller id wins, compared
 * by code point as in Python.
 */
function isBefore(a: Candidate, b: Candidate): boolean {
  if (a.clock !== b.clock) return a.clock < b.clock;
  return Buffer.compare(Buffer.from(a.id), Buffer.from(b.id)) < 0;
}

function pyText(value: unknown): string {
  return typeof value === 'string' ? `'${value}'` : String(value);
}
