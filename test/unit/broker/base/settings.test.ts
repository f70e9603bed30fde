import { describe, expect, test } from '@jest/globals';
import { brokerSettings, type BrokerSettings } from '../../../../src/broker/base/settings.ts';
import { resolveConfig, type Settings } from '../../../../src/config/config.ts';

const settings = (given: Settings, purpose: 'read' | 'write' = 'read'): BrokerSettings =>
  brokerSettings(resolveConfig({ explicit: given }), purpose);

describe('the broker connection', () => {
  test('takes its timeouts from the transport options, in seconds as in kombu', () => {
    const { connection } = settings({
      broker_url: 'redis://localhost',
      broker_transport_options: { socket_timeout: 7, socket_connect_timeout: 3, health_check_interval: 11 },
    });
    expect(connection).toMatchObject({ replyTimeoutMs: 7000, connectTimeoutMs: 3000, healthCheckMs: 11_000 });
  });

  test('prefers the timeouts and client name in the URL query to the transport options', () => {
    const { connection } = settings({
      broker_url:
        'redis://localhost/0?socket_timeout=1.5&socket_connect_timeout=2&health_check_interval=5&client_name=mine',
      broker_transport_options: { socket_timeout: 7, socket_connect_timeout: 3, client_name: 'other' },
    });
    expect(connection).toMatchObject({
      replyTimeoutMs: 1500,
      connectTimeoutMs: 2000,
      healthCheckMs: 5000,
      clientName: 'mine',
    });
  });

  test('disables the reply timeout and the health check at 0, and uses defaults if they are unset', () => {
    const options = { socket_timeout: 0, health_check_interval: 0 };
    const { connection } = settings({ broker_transport_options: options });
    expect(connection).toMatchObject({ replyTimeoutMs: null, healthCheckMs: null });
    expect(settings({}).connection).not.toHaveProperty('replyTimeoutMs');
    expect(settings({}).connection.connectTimeoutMs).toBe(4000);
  });

  test.each<Settings>([
    { broker_connection_timeout: 0 },
    { broker_transport_options: { socket_connect_timeout: 0 } },
    { broker_url: 'redis://localhost/0?socket_connect_timeout=0' },
  ])('ignores a connect timeout of 0: %j', (given) => {
    expect(settings(given).connection).not.toHaveProperty('connectTimeoutMs');
  });

  test('rejects a non-numeric timeout', () => {
    expect(() => settings({ broker_transport_options: { socket_timeout: 'long' } })).toThrow(
      'broker_transport_options: socket_timeout must be a number from 0, not "long"',
    );
  });
});

describe("the broker's reconnect policy", () => {
  const retrying = ({ connection }: BrokerSettings): unknown => [
    connection.retryOnConnect,
    connection.retryOnLoss,
    connection.retryRefusals,
    connection.maxRetries,
  ];

  test.each<[Settings, unknown[]]>([
    [{}, [true, true, true, 100]],
    [{ broker_connection_retry: false }, [false, false, false, 100]],
    [{ broker_connection_retry: false, broker_connection_retry_on_startup: true }, [true, false, true, 100]],
    [{ broker_connection_retry_on_startup: false }, [false, true, false, 100]],
    [{ broker_connection_max_retries: null }, [true, true, true, null]],
  ])('for a worker follows the settings %j', (given, expected) => {
    expect(retrying(settings(given))).toEqual(expected);
  });

  test('for a client fails fast on a refused connection, but reconnects after a lost one', () => {
    expect(retrying(settings({ broker_connection_retry: false }, 'write'))).toEqual([false, true, false, 100]);
  });
});

test('the broker settings keep warnings about the URL for later logging', () => {
  const { target } = settings({ broker_url: 'rediss://localhost/0?ssl_cert_reqs=none' });
  expect(target.warnings).toEqual([expect.stringContaining('ssl_cert_reqs=CERT_NONE')]);
});
