/** Each Celery setting is either in celeriac's settings table with the same default, or is listed as not applicable. */
import { expect, test } from '@jest/globals';
import { resolveConfig } from '../../../src/config/config.ts';
import { BY_OLD_NAME } from '../../../src/config/old-names.ts';
import { TRANSPORT_OPTIONS } from '../../../src/config/settings/broker.ts';
import { SETTINGS, type Row } from '../../../src/config/table.ts';
import { findPython, python } from '../../support/processes.ts';

const withPython = findPython() === undefined ? test.skip : test;

/** Settings whose default deliberately differs from Celery's. Each one's row in the table says so. */
const CHOSEN = new Set([
  'broker_url',
  'worker_pool',
  'timezone',
  'redis_db',
  'redis_host',
  'redis_port',
  'worker_timer',
]);

const urls = { broker: 'redis://localhost:1/0' };

/** Settings for other brokers only cause a warning. */
const isWarnedOf = (name: string): boolean => resolveConfig({ module: { [name]: 'x' } }).warnings.length === 1;

withPython('every Celery setting has the same default in celeriac, or causes a warning', async () => {
  const theirs = (await python(
    urls,
    `from celery.app.defaults import NAMESPACES, flatten
def plain(v):
    return v if v is None or isinstance(v, (bool, int, float, str)) else list(v) if isinstance(v, (list, tuple, set)) else dict(v) if isinstance(v, dict) else v.total_seconds() if hasattr(v, 'total_seconds') else str(v)
print(json.dumps({k: None if o.default == float('inf') else plain(o.default) for k, o in flatten(NAMESPACES)}))`,
  )) as Record<string, unknown>;
  expect(Object.keys(theirs).length).toBeGreaterThan(150);

  const unknown: string[] = [];
  const different: unknown[] = [];
  for (const [name, value] of Object.entries(theirs)) {
    const row = (SETTINGS as Readonly<Record<string, Row<unknown>>>)[name];
    if (row === undefined) {
      if (!isWarnedOf(name)) unknown.push(name);
    } else if (!CHOSEN.has(name) && row.isInert !== true) {
      // JSON, since Python's inf is no JSON number.
      const ours = JSON.stringify(row.default === Infinity ? null : row.default);
      const expected = JSON.stringify(value);
      if (ours !== expected) different.push([name, ours, expected]);
    }
  }
  expect(unknown).toEqual([]);
  expect(different).toEqual([]);
});

withPython('every legacy setting name maps to the same setting as in Celery', async () => {
  const theirs = (await python(
    urls,
    `from celery.app.defaults import _TO_NEW_KEY\nprint(json.dumps(_TO_NEW_KEY))`,
  )) as Record<string, string>;
  expect(Object.keys(theirs).length).toBeGreaterThan(150);
  const wrong = Object.entries(theirs).filter(([old, name]) => {
    const ours = BY_OLD_NAME.get(old);
    return ours === undefined ? !isWarnedOf(old) : ours !== name;
  });
  expect(wrong).toEqual([]);
});

withPython("celeriac recognizes every option of kombu's Redis transport", async () => {
  const theirs = (await python(
    urls,
    `from kombu.transport.redis import SentinelChannel\nprint(json.dumps(SentinelChannel.from_transport_options))`,
  )) as string[];
  expect(theirs).toContain('visibility_timeout');
  expect(theirs.filter((name) => !Object.hasOwn(TRANSPORT_OPTIONS, name))).toEqual([]);
});
