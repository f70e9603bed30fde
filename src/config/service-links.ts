/**
 * Detects the variables that Kubernetes adds to each pod for every Service in its namespace. For example, a Service
 * named `celery-redis` sets CELERY_REDIS_PORT=tcp://10.0.0.1:6379, which must not be read as the `redis_port` setting.
 */
const LINK_VALUE = /^(?:tcp|udp|sctp):\/\/[^/]+:\d+$/u;
const LINK_NAME = /_(?:SERVICE_(?:HOST|PORT(?:_\w+)?)|PORT_\d+_(?:TCP|UDP|SCTP)(?:_PROTO|_PORT|_ADDR)?)$/u;

export function isServiceLink(variable: string, value: string): boolean {
  return LINK_NAME.test(variable) || (variable.endsWith('_PORT') && LINK_VALUE.test(value));
}
