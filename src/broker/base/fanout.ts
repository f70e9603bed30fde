/**
 * Builds the pub/sub channel names of fanout exchanges. Counterpart: kombu 5.6, transport/redis.py fanout_prefix,
 * fanout_patterns, _get_publish_topic.
 */

export interface FanoutOptions {
  readonly database: number;
  readonly globalKeyprefix?: string;
  /** The channel prefix: `true` for `/<db>.`, `false` for none, or a custom string in which `{db}` is replaced. */
  readonly prefix?: boolean | string;
  /** Whether the routing key is part of the channel. */
  readonly patterns?: boolean;
}

export class FanoutChannels {
  readonly #prefix: string;
  readonly #patterns: boolean;

  constructor({ database, globalKeyprefix = '', prefix = true, patterns = true }: FanoutOptions) {
    const template = prefix === true ? '/{db}.' : prefix === false ? '' : prefix;
    this.#prefix = globalKeyprefix + template.replaceAll('{db}', String(database));
    this.#patterns = patterns;
  }

  /** Returns the channel name for an exchange. It includes the routing key if `patterns` is enabled. */
  channel(exchange: string, routingKey = ''): string {
    return this.#prefix + exchange + (this.#patterns && routingKey !== '' ? `/${routingKey}` : '');
  }

  /** Returns the PSUBSCRIBE pattern for a binding key. The wildcard `#` is translated to `*`. */
  pattern(exchange: string, bindingKey = ''): string {
    return this.channel(exchange, bindingKey.replaceAll('#', '*'));
  }
}
