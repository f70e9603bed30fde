/** Python's UUIDs, dates and times are strings in a task, and keep their types where they are only passed on. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { python, startWorker } from '../../support/processes.ts';

const app = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'python-values.mjs');
const server = useRedis();

const [A, B] = ['00000000-0000-0000-0000-00000000000a', '00000000-0000-0000-0000-00000000000b'];
const DAY = 'datetime.date(2026, 1, 2)';

const PROGRAM = `
import datetime, uuid
a, b, day, time = uuid.UUID(int=10), uuid.UUID(int=11), ${DAY}, datetime.time(3, 4, 5, 6)
s, queue = app.signature, app.connection().SimpleQueue('python', accept=['json', 'pickle'])
def call(name, *args, **options):
    return app.send_task(name, args, **options).get(timeout=60)
def sent(signature):
    signature.delay()
    message = queue.get(timeout=60)
    message.ack()
    return repr([list(message.decode()[0]), message.decode()[1], message.headers.get('tenant')])
later = lambda *args: s('python.save', args, queue='python')
found = {
    'received': call('show', {'ids': [a], 'day': day, 'time': time}, headers={'tenant': b}),
    'pickled': call('show', {a: {day}}, serializer='pickle'),
    'returned': repr(call('echo', [a, day, time])),
    'typed': repr(call('typed', a, day, time)),
    'spawned': sent(s('spawn', [a], headers={'tenant': b})),
    'chain': sent(s('typed', [a, day, time]) | later(b)),
    'changed chain': sent(s('cut') | s('echo') | later(b)),
    'replaced': sent(s('replace') | later(b)),
    'map': sent(s('celery.starmap', kwargs={'task': s('typed'), 'it': [[a, day, time]]}) | later()),
}
for format in ('json', 'pickle'):
    for how in ('unchanged', 'in place', 'by position', 'new day'):
        options = {'serializer': format, 'headers': {'tenant': b, 'format': format}}
        found[f'{format}, {how}'] = sent(s('again', [[a, b, str(a)]], {'day': day, 'how': how}, **options))
print(json.dumps(found))`;

describe.each(['async', 'prefork'])('in pool %s', (pool) => {
  const typed = `[UUID('${A}'), ${DAY}, datetime.time(3, 4, 5, 6)]`;
  let found: Record<string, string>;
  beforeAll(async () => {
    const urls = { broker: server.freshDb() };
    autoClose(await startWorker(urls, { app, args: ['-P', pool, '-c', '1', '--without-mingle'] }));
    found = (await python(urls, PROGRAM)) as typeof found;
  }, 180_000);

  test('a handler and its request have strings, at any depth', () => {
    const value = `{ ids: [ '${A}' ], day: '2026-01-02', time: '03:04:05.000006' }`;
    expect(found['received']).toBe(`[ ${value}, ${value}, '${B}' ]`);
    expect(found['pickled']).toContain(`Map(1) { '${A}' => Set(1) { '2026-01-02' } }`);
  });

  test('a string is sent as a string, and a PythonValue with its type', () => {
    expect(found['returned']).toBe(`['${A}', '2026-01-02', '03:04:05.000006']`);
    expect(found['typed']).toBe(typed);
    expect(found['spawned']).toBe(`[['${A}'], {}, UUID('${B}')]`);
  });

  test('results and later tasks keep their types on the way through a canvas', () => {
    expect(found).toMatchObject({
      chain: `[[${typed}, UUID('${B}')], {}, None]`,
      'changed chain': `[["[ '${B}' ]", UUID('${B}')], {}, None]`,
      replaced: `[[1, UUID('${B}')], {}, None]`,
      map: `[[[${typed}]], {}, None]`,
    });
  });

  test.each(['json', 'pickle'])('a retry in %s keeps the types of what it leaves unchanged', (format) => {
    const [ids, tenant] = [`[UUID('${A}'), UUID('${B}'), '${A}']`, `UUID('${B}')`];
    expect(found).toMatchObject({
      [`${format}, unchanged`]: `[[${ids}], {'day': ${DAY}, 'how': 'unchanged'}, ${tenant}]`,
      [`${format}, in place`]: `[[['${B}', '${A}']], {'day': ${DAY}, 'how': 'in place'}, ${tenant}]`,
      [`${format}, by position`]: `[[${ids}, ${DAY}, 'by position'], {}, ${tenant}]`,
      [`${format}, new day`]: `[[${ids}], {'day': '2027-01-01', 'how': 'new day'}, ${tenant}]`,
    });
  });
});
