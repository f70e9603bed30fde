/** Parses entries of the dead letter stream. */
import { parseEntry } from '../../protocol/redelivery.ts';

export interface DeadLetterEntry {
  /** The queue that the message came from, or '' if it is unknown. */
  readonly queue: string;
  readonly reason: string;
  readonly deadLetterQueue: string | null;
  readonly message: Buffer;
  /** The exchange to use, together with `routingKey`, when the message is requeued. */
  readonly exchange: string;
  readonly routingKey: string;
}

type Route = Pick<DeadLetterEntry, 'message' | 'exchange' | 'routingKey'>;

/** Parses a stream entry. @param fields - alternating field names and values, as XRANGE returns them */
export function readDeadLetterEntry(fields: readonly Buffer[]): DeadLetterEntry {
  const values = new Map<string, Buffer>();
  for (let i = 0; i + 1 < fields.length; i += 2) values.set(String(fields[i]), fields[i + 1] as Buffer);
  const queue = values.get('queue')?.toString() ?? '';
  const stored = values.get('message') ?? values.get('entry') ?? Buffer.alloc(0);
  // An empty queue name means that the dead letter is a whole value from the `unacked` hash, `[message, exchange,
  // routing key]`, so the message and its route must be parsed out of it. Otherwise it is the bare message.
  const route = queue === '' ? readUnacked(stored) : { message: stored, exchange: '', routingKey: queue };
  return {
    queue: route.exchange === '' ? route.routingKey : '',
    reason: values.get('reason')?.toString() ?? '',
    deadLetterQueue: values.get('dead_letter_queue')?.toString() ?? null,
    ...route,
  };
}

function readUnacked(entry: Buffer): Route {
  try {
    const { raw, exchange, routingKey } = parseEntry(entry.toString('latin1'), true);
    return { message: Buffer.from(raw, 'latin1'), exchange, routingKey };
  } catch {
    // The value is not a valid `unacked` entry, so return it unchanged as the message.
    return { message: entry, exchange: '', routingKey: '' };
  }
}
