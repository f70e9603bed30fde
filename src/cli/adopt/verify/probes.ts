/** The calls that the two sides send each other. */
import { randomUUID } from 'node:crypto';

export const PROBE_TASK = 'celeriac.verify';

export interface Call {
  readonly id: string;
  readonly args: readonly unknown[];
  readonly kwargs: Readonly<Record<string, unknown>>;
}

export type Headers = Readonly<Record<string, unknown>>;

export interface ReceivedCall extends Call {
  readonly headers: Headers;
}

export interface Probe extends Call {
  readonly priority: number;
  /** The value that the call returns. */
  readonly result: unknown;
  /** The message of the ValueError that the call raises instead, or null. */
  readonly error: string | null;
  /** Replaces `task_serializer`. */
  readonly serializer?: string;
  /** Only Python sends these. */
  readonly headers?: Headers;
  /** The next call of a chain, which goes to the sender's queue. Only Python sends one. */
  readonly next?: Call;
}

export type Probes = Readonly<Record<'plain' | 'priority' | 'failing' | 'text', Probe>>;

/** Characters of two, three and four bytes in UTF-8. */
const TEXT = 'Grüße, 世界 🌍';

export function newProbe(fields: Partial<Probe>): Probe {
  return {
    id: randomUUID(),
    args: [7, 'text', [true, null]],
    kwargs: { keyword: 2.5 },
    priority: 0,
    result: { sum: 9.5, items: ['text', true, null] },
    error: null,
    ...fields,
  };
}

/** Returns one probe of each kind, with new ids. */
export function newProbes(): Probes {
  return {
    plain: newProbe({}),
    // Between two of the default priority steps, so that other steps put it in another list.
    priority: newProbe({ priority: 5 }),
    failing: newProbe({ error: 'the probe fails on purpose' }),
    text: newProbe({ args: [TEXT], kwargs: { keyword: TEXT }, result: TEXT }),
  };
}

/** A stored state, as one side reads it. */
export interface Stored {
  readonly state: string;
  /** The value, or `{ type, args }` of an error. */
  readonly result: unknown;
}

export function expectedStored({ result, error }: Probe): Stored {
  return error === null
    ? { state: 'SUCCESS', result }
    : { state: 'FAILURE', result: { type: 'ValueError', args: [error] } };
}

/** One language's part in the exchange. Each side receives from a temporary queue of its own. */
export interface Side {
  readonly name: 'Python' | 'celeriac';
  readonly queue: string;
  connectBroker(): Promise<void>;
  /** Resolves to false if this side stores no results. */
  connectBackend(): Promise<boolean>;
  send(probe: Probe, queue: string): Promise<void>;
  /** Takes the probe from this side's queue. Resolves to the call as it arrived, or null if it is not there. */
  receive(probe: Probe): Promise<ReceivedCall | null>;
  /** Resolves when the outcome of a received probe is stored. */
  store(probe: Probe): Promise<void>;
  read(probe: Probe): Promise<Stored>;
  /** Stops using the result backend, for the checks that need none. */
  ignoreResults(): void;
  /** Deletes the queue from this side's broker. */
  purge(queue: string): Promise<void>;
  /** Deletes the probe's result from this side's backend. */
  forget(probe: Probe): Promise<void>;
}
