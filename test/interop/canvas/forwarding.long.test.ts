/** Values pass from Python to a later Python step, in workflows whose other steps run in Node. */
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { useRedis } from '../../support/fixture.ts';
import { python, startPythonWorker, startWorker } from '../../support/processes.ts';

const server = useRedis();
const app = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'forwarding.mjs');
const VALUE = "[2.0, {'2024': 10.0, 'total': Money(3.0), '7': None}, 1180591620717411303424, 'café']";

test.each(['async', 'prefork'])(
  'with pool %s, a Python step receives floats, key order and types of its own as they were sent',
  async (pool) => {
    const urls = { broker: server.freshDb() };
    await Promise.all([
      startWorker(urls, { app, args: ['-Q', 'node', '-P', pool, '-c', '3', '--without-mingle'] }),
      startPythonWorker(urls, { app: 'forwarding_app' }),
    ]);
    const program = 'from forwarding_app import run_all\nprint(json.dumps(run_all()))';
    const seen = (await python(urls, program)) as Record<string, string>;
    expect(Object.keys(seen)).toHaveLength(17);
    expect(seen).toEqual(Object.fromEntries(Object.keys(seen).map((label) => [label, VALUE])));
  },
  240_000,
);
