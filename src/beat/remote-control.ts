/**
 * Lets beat reply to `celery inspect ping`, for health checks. Counterpart: BeatPidbox of celery/beat.py, 5.7.0.
 *
 * Beat ignores all other commands; the workers receive and handle them. If the scheduler has stopped ticking, beat does
 * not reply at all, because only a missing reply makes `inspect ping` fail.
 */
import { hostname } from 'node:os';
import { sendReply } from '../broker/control/replies.ts';
import { brokerSettings } from '../broker/base/settings.ts';
import type { CoreApp } from '../client/app.ts';
import { NO_REPLY, Pidbox } from '../client/control/pidbox.ts';
import { workerNodename } from '../protocol/nodename.ts';
import { acceptSet } from '../protocol/serializers/serializers.ts';
import { openRedis } from '../redis/connection/connection.ts';
import { withUnlimitedRetries } from '../redis/base/options.ts';
import type { RedisPort, SubscriberPort } from '../redis/base/port.ts';
import { openSubscriber } from '../redis/connection/subscriber.ts';

/**
 * By default, beat counts as stuck after twice its maximum sleep without a tick, but never sooner than this. A short
 * pause thus does not fail the health check of a scheduler that ticks often. Counterpart: BeatPidbox.min_tick_age of
 * celery/beat.py, 5.7.0.
 */
const MIN_TICK_AGE_SECONDS = 60;

/** Returns beat's node name from the hostname option. Defaults to `celerybeat@host`. */
export function beatNodename(option: string | undefined): string {
  return workerNodename(option, hostname(), 'celerybeat');
}

export interface BeatHealth {
  /** Time since the scheduler's last tick. */
  readonly tickAgeSeconds: number;
  readonly maxIntervalSeconds: number;
}

export class BeatRemoteControl {
  readonly #redis: RedisPort;
  readonly #subscriber: SubscriberPort;
  readonly #pidbox: Pidbox;

  constructor(app: CoreApp, nodename: string, health: () => BeatHealth) {
    const { config, logger, clock } = app;
    const { target, connection, keys, fanout } = brokerSettings(config, 'read');
    this.#redis = openRedis(target, withUnlimitedRetries(connection));
    this.#subscriber = openSubscriber(target, withUnlimitedRetries(connection));
    // A refused subscription, for example by an ACL, is retried forever, so `start()` never reports it.
    let logged: string | undefined;
    this.#subscriber.on('ready', () => (logged = undefined));
    this.#subscriber.on('retrying', (_delayMs, _attempt, error) => {
      if (error === null || error.message === logged) return;
      logged = error.message;
      logger.warn(`beat: remote control is not available, retrying: ${logged}`);
    });
    this.#pidbox = new Pidbox({
      nodename,
      clock,
      subscriber: this.#subscriber,
      channel: fanout.channel(`${config.controlExchange}.pidbox`),
      accept: acceptSet(config.acceptContent),
      serializer: config.taskSerializer,
      maxBodyBytes: config.celeriacMaxMessageBytes,
      logger,
      commands: {
        ping: () => {
          const { tickAgeSeconds: age, maxIntervalSeconds } = health();
          const limit = config.beatRemoteControlMaxTickAge ?? Math.max(2 * maxIntervalSeconds, MIN_TICK_AGE_SECONDS);
          if (limit === 0 || age <= limit) return { ok: 'pong' };
          logger.warn(
            `beat: not replying to ping: due tasks have not been checked for ${age.toFixed(1)} s (limit: ${limit} s)`,
          );
          return NO_REPLY;
        },
      },
      ignoresUnknown: true,
      reply: (to, envelope) => sendReply(this.#redis, keys, to.exchange, to.routingKey, envelope),
    });
  }

  /** Resolves once beat is subscribed to control messages. Waits indefinitely if the broker is unreachable. */
  async start(): Promise<void> {
    await this.#redis.connect();
    await this.#pidbox.start();
  }

  stop(): void {
    this.#subscriber.destroy();
    this.#redis.destroy();
  }
}
