/**
 * Parses the entries of the `task_queues` setting. Fields may use Celery's names or camelCase. Counterparts:
 * celery/app/amqp.py Queues.add and add_compat, 5.6.3; kombu/entity.py Queue and Queue.from_dict, 5.6.
 *
 * kombu's other fields (durable, exclusive, x-arguments and so on) are for AMQP. They are accepted so that settings can
 * be shared, but have no effect on Redis.
 */
import { EXCHANGE_TYPES, type ExchangeType } from '../../config/entries.ts';
import { camelCase } from '../../config/table.ts';
import { ConfigError } from '../../errors.ts';
import { isTypoOf, nearestName } from '../../util/values/nearest.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { type QueueBinding, type QueueDeclaration } from './queue.ts';

/** Defaults from the app's settings, for fields that a queue declaration omits. */
export interface QueueDefaults {
  readonly exchange: string;
  readonly exchangeType: ExchangeType;
  readonly routingKey: string;
}

const EXCHANGE_FIELDS = ['name', 'type', 'deliveryMode', 'durable', 'autoDelete', 'arguments', 'passive', 'noDeclare'];
const BINDING_FIELDS = ['exchange', 'exchangeType', 'routingKey', 'arguments', 'unbindArguments'];
const QUEUE_FIELDS = [
  ...[
    'name',
    'alias',
    'exchange',
    'exchangeType',
    'routingKey',
    'bindingKey',
    'bindings',
    'deliveryMode',
    'autoDelete',
  ],
  'broadcast',
  // The remaining fields are for AMQP. They are accepted so that settings can be shared with Python.
  ...['durable', 'queueDurable', 'queueAutoDelete', 'exchangeDurable', 'exchangeAutoDelete', 'exclusive', 'noAck'],
  ...['queueArguments', 'bindingArguments', 'consumerArguments', 'exchangeArguments', 'noDeclare'],
  ...['expires', 'messageTtl', 'maxLength', 'maxLengthBytes', 'maxPriority'],
];

type Fields = Readonly<Record<string, unknown>>;

/**
 * Parses one entry of `task_queues`. `name` is the entry's key if the setting is a dict. As in Celery, the default
 * routing key is the queue's name for a dict entry, and `task_default_routing_key` for a list entry.
 *
 * @throws ConfigError that names the queue and the invalid field.
 */
export function readQueue(entry: unknown, name: string | undefined, defaults: QueueDefaults): QueueDeclaration {
  const where = name === undefined ? 'task_queues' : `task_queues: queue ${JSON.stringify(name)}`;
  const given = readFields(entry, QUEUE_FIELDS, where);
  const own = text(given, 'name', where) ?? name;
  if (own === undefined || own === '') throw new ConfigError(`${where}: a queue in a list needs a name`);
  const context = `task_queues: queue ${JSON.stringify(own)}`;
  // Celery reads two forms of queue differently. In the dict form, `{ myqueue: { ... } }` (`isKeyed`), the routing key
  // defaults to the queue's name. An entry that has its own `name` field, such as a Broadcast, stands for a kombu Queue
  // object, whose routing key defaults to `task_default_routing_key`.
  const isKeyed = name !== undefined && given['name'] === undefined;
  const exchange = readExchange(given['exchange'], given['exchangeType'], context);
  const routingKey = isKeyed
    ? text(given, 'bindingKey', context) || (text(given, 'routingKey', context) ?? own)
    : text(given, 'routingKey', context) || text(given, 'bindingKey', context);
  const alias = text(given, 'alias', context);
  const deliveryMode = exchange?.deliveryMode ?? readDeliveryMode(given['deliveryMode'], context);
  const bindings = readBindings(given['bindings'], context);
  return {
    name: own,
    exchange: exchange?.name ?? defaults.exchange,
    exchangeType: exchange?.type ?? defaults.exchangeType,
    routingKey: routingKey || defaults.routingKey,
    ...(alias === undefined ? {} : { alias }),
    ...(bindings.length === 0 ? {} : { bindings }),
    ...(deliveryMode === undefined ? {} : { deliveryMode }),
    // An exclusive queue is also auto-delete, as in kombu's Queue.__init__.
    ...((given['queueAutoDelete'] ?? given['autoDelete']) === true || given['exclusive'] === true
      ? { isAutoDelete: true }
      : {}),
    ...(given['broadcast'] === true ? { isBroadcast: true } : {}),
  };
}

/** Validates an exchange type. @throws ConfigError if kombu's Redis transport does not support the type. */
export function readExchangeType(value: unknown, where: string): ExchangeType {
  const type = EXCHANGE_TYPES.find((candidate) => candidate === value);
  if (type !== undefined) return type;
  throw new ConfigError(
    `${where}: unknown exchange type ${JSON.stringify(value)} (known: ${EXCHANGE_TYPES.join(', ')})`,
  );
}

interface ReadExchange {
  readonly name: string;
  readonly type: ExchangeType;
  readonly deliveryMode: number | undefined;
}

function readExchange(exchange: unknown, siblingType: unknown, where: string): ReadExchange | undefined {
  const given = typeof exchange === 'object' && exchange !== null ? readFields(exchange, EXCHANGE_FIELDS, where) : null;
  const name = given === null ? exchange : given['name'];
  const type = given?.['type'] ?? siblingType ?? undefined;
  if (name === undefined || name === null || name === '') {
    // No exchange was named, so return undefined, which lets the caller use its default. An exchange object with an
    // empty name and the type `direct` counts as none too, because that is how kombu represents a Queue without an
    // exchange.
    if (type === undefined || (given !== null && type === 'direct')) return undefined;
    // An exchange type without an exchange name is probably a mistake, so reject it. Differs from Celery, which
    // silently ignores the type and uses the default exchange.
    throw new ConfigError(`${where}: exchange_type ${JSON.stringify(type)} needs an exchange: name it too`);
  }
  if (typeof name !== 'string')
    throw new ConfigError(`${where}: exchange must be a name or an exchange with a name, not ${JSON.stringify(name)}`);
  return {
    name,
    type: type === undefined || type === '' ? 'direct' : readExchangeType(type, where),
    deliveryMode: readDeliveryMode(given?.['deliveryMode'], where),
  };
}

function readBindings(value: unknown, where: string): QueueBinding[] {
  if (value === undefined || value === null) return [];
  if (!Array.isArray(value)) throw new ConfigError(`${where}: bindings must be a list`);
  return value.map((entry: unknown) => {
    const given = readFields(entry, BINDING_FIELDS, `${where}: bindings`);
    const exchange = readExchange(given['exchange'], given['exchangeType'], `${where}: bindings`);
    if (exchange === undefined) throw new ConfigError(`${where}: bindings: each needs an exchange`);
    const routingKey = text(given, 'routingKey', `${where}: bindings`) ?? '';
    return { exchange: exchange.name, exchangeType: exchange.type, routingKey };
  });
}

/** Parses an optional `delivery_mode`. Counterpart: kombu/entity.py maybe_delivery_mode. */
function readDeliveryMode(value: unknown, where: string): number | undefined {
  if (value === undefined || value === null) return undefined;
  const mode = deliveryModeOf(value);
  if (mode !== undefined) return mode;
  throw new ConfigError(
    `${where}: delivery_mode must be 1 (transient) or 2 (persistent), not ${JSON.stringify(value)}`,
  );
}

/** Converts a delivery mode to its number. Returns undefined if the value is not a valid delivery mode. */
export function deliveryModeOf(value: unknown): number | undefined {
  if (value === 1 || value === 'transient') return 1;
  if (value === 2 || value === 'persistent') return 2;
  return undefined;
}

/**
 * Returns an object's known fields under their camelCase names. Throws for a likely typo of a known field. Other
 * unknown fields are ignored, as in kombu.
 */
function readFields(entry: unknown, known: readonly string[], where: string): Fields {
  if (typeof entry !== 'object' || entry === null || Array.isArray(entry)) {
    throw new ConfigError(
      `${where}: must be an object of ${known.slice(0, 5).join(', ')} ..., not ${describeValue(entry)}`,
    );
  }
  const fields: Record<string, unknown> = {};
  for (const [key, value] of Object.entries(entry)) {
    if (value === undefined) continue;
    const name = camelCase(key);
    if (known.includes(name)) fields[name] = value;
    else if (isTypoOf(name, known)) {
      throw new ConfigError(
        `${where}: unknown field ${JSON.stringify(key)}, did you mean "${nearestName(name, known) ?? ''}"?`,
      );
    }
  }
  return fields;
}

/** Returns the names of the unknown fields in `task_queues`, which `readQueue` ignores. */
export function ignoredQueueFields(setting: unknown): string[] {
  const unknownIn = (entry: unknown, known: readonly string[]): string[] =>
    isObjectNotArray(entry) ? Object.keys(entry).filter((key) => !isTypoOf(camelCase(key), known)) : [];
  const queues = (typeof setting === 'object' && setting !== null ? Object.values(setting) : []).filter(
    isObjectNotArray,
  );
  const names = queues.flatMap((queue) => [
    ...unknownIn(queue, QUEUE_FIELDS),
    ...unknownIn(queue['exchange'], EXCHANGE_FIELDS),
    ...[queue['bindings']].flat().flatMap((binding) => unknownIn(binding, BINDING_FIELDS)),
  ]);
  return [...new Set(names)];
}

function text(fields: Fields, name: string, where: string): string | undefined {
  const value = fields[name];
  if (value === undefined || value === null) return undefined;
  if (typeof value === 'string') return value;
  throw new ConfigError(`${where}: ${name} must be a string, not ${describeValue(value)}`);
}

function describeValue(value: unknown): string {
  // JSON.stringify returns undefined for functions and symbols.
  const json = JSON.stringify(value) as string | undefined;
  return json === undefined ? `a ${typeof value}` : json.slice(0, 80);
}
