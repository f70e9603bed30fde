/**
 * A celeriac and a Python worker on one broker, controlled from Python. They discover each other, reply alike to each
 * command, field by field, and send the same events for the same tasks.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { startMingled } from '../../support/hearing.ts';
import { findPython, launch, python, SHORT_GRACE, startWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const ifPython = findPython() === undefined ? describe.skip : describe;

ifPython('a cluster of a celeriac and a Python worker', () => {
  const redis = useRedis();
  let urls: { broker: string };
  let ours: RunningWorker;
  let theirs: RunningWorker;

  beforeAll(async () => {
    urls = { broker: redis.freshDb() };
    const env = { ...process.env, INTEROP_BROKER: urls.broker, INTEROP_BACKEND: urls.broker };
    theirs = await launch(
      findPython() as string,
      [
        '-m',
        'celery',
        '-A',
        'interop_app',
        'worker',
        '-l',
        'debug',
        '-n',
        'py@h',
        '-Q',
        'py',
        '-P',
        'prefork',
        '-c',
        '2',
      ],
      { ...env, PYTHONPATH: `${import.meta.dirname}/../../support/python` },
      / ready\./,
    );
    // Peers that join are only logged at debug level.
    ours = await startMingled(() =>
      startWorker(urls, { args: ['-n', 'js@h', '-Q', 'js', '-c', '2', '-l', 'debug'], env: SHORT_GRACE }),
    );
  });

  test('a celeriac and a Python worker discover each other and log no errors', async () => {
    await until('both joined', () => ours.output().includes('py@h joined') && theirs.output().includes('js@h joined'));
    expect(ours.output()).toContain('mingle: sync with 1 nodes');
    expect(theirs.output()).toContain('sync with js@h');
    const ping = 'app.control.inspect(timeout=60, limit=2).ping()';
    expect(await python(urls, `print(json.dumps(sorted(${ping})))`)).toEqual(['js@h', 'py@h']);
    expect(ours.output() + theirs.output()).not.toMatch(/ERROR|CRITICAL|Traceback/);
  });

  test('a celeriac and a Python worker reply identically to valid and invalid control commands', async () => {
    const calls: [method: string, args: Record<string, unknown>][] = [
      ['ping', {}],
      ['ping', { anything: 1 }],
      ['revoked', {}],
      ['revoke', { task_id: 'one' }],
      ['revoke', { task_id: null }],
      ['revoke', {}],
      ['revoke', { task_id: 'unknown', terminate: 1, signal: 'SIGTERM' }],
      ['revoke', { task_id: 'unknown', terminate: true, signal: 'SIGFOO' }],
      ['revoke', { task_id: 'unknown', terminate: true, signal: 'kill' }],
      ['terminate', { task_id: 'unknown' }],
      ['revoke_by_stamped_headers', { headers: { cust: ['a', 'b'] } }],
      ['revoke_by_stamped_headers', { headers: ['k1=v1', 'k2=v2'] }],
      ['revoke_by_stamped_headers', { headers: ['nothing'] }],
      ['revoke_by_stamped_headers', { headers: { zz: 'a' }, terminate: true }],
      ['rate_limit', { task_name: 'tasks.echo', rate_limit: '100/m' }],
      ['rate_limit', { task_name: 'tasks.echo', rate_limit: 0 }],
      ['rate_limit', { task_name: 'tasks.echo', rate_limit: '0' }],
      ['rate_limit', { task_name: 'tasks.echo', rate_limit: 'abc' }],
      ['rate_limit', { task_name: 'tasks.echo', rate_limit: '1/x' }],
      ['rate_limit', { task_name: 'no.such', rate_limit: '1/s' }],
      ['rate_limit', {}],
      ['time_limit', { task_name: 'tasks.echo', soft: 10, hard: null }],
      ['time_limit', { task_name: 'no.such' }],
      ['enable_events', {}],
      ['enable_events', {}],
      ['disable_events', {}],
      ['disable_events', {}],
      ['disable_events', { no: 1 }],
      ['heartbeat', {}],
      ['pool_grow', { n: 1 }],
      ['pool_shrink', { n: 1 }],
      ['pool_restart', {}],
      ['autoscale', { max: 5, min: 2 }],
      ['add_consumer', { queue: 'more' }],
      ['add_consumer', { queue: 'more' }],
      ['active_queues', {}],
      ['cancel_consumer', { queue: 'more' }],
      ['cancel_consumer', { queue: 'never' }],
      ['query_task', { ids: ['nobody'] }],
      ['scheduled', {}],
      ['active', {}],
      ['reserved', { safe: true }],
      ['no_such_command', {}],
    ];
    const replies = (await python(
      urls,
      `
calls = json.loads(${JSON.stringify(JSON.stringify(calls))})
found = []
for method, args in calls:
    both = app.control.broadcast(method, arguments=args, reply=True, destination=['js@h', 'py@h'], timeout=60)
    found.append({k: v for reply in both for k, v in reply.items()})
print(json.dumps(found))`,
    )) as Record<string, unknown>[];
    const own = new Set(['js', 'py']);
    const mended = replies.map((reply, i) => {
      if (calls[i]?.[0] !== 'active_queues') return reply;
      // Ignore the queue that only this worker consumes.
      const of = (node: string): unknown => (reply[node] as { name: string }[]).filter(({ name }) => !own.has(name));
      return { 'js@h': of('js@h'), 'py@h': of('py@h') };
    });
    expect(mended.map((reply, i) => [calls[i], reply['js@h']])).toEqual(
      mended.map((reply, i) => [calls[i], reply['py@h']]),
    );
  });

  test('a celeriac and a Python worker send the same events for the same tasks', async () => {
    const events = (await python(
      urls,
      `
app.control.enable_events(reply=True, limit=2, timeout=60)
seen, alive = {}, set()
with app.connection() as connection:
    def on(event):
        if event['type'].startswith('task-'): seen.setdefault(event['uuid'], []).append(event)
        elif len(alive) < 2:
            # Once both heartbeats have arrived, no task event can be missed.
            alive.add(event['hostname'])
            if len(alive) == 2: send()
    receiver = app.events.Receiver(connection, handlers={'*': on})
    def send():
        for queue in ('js', 'py'):
            for name, args, options in [('tasks.add', (1, 2), {}), ('tasks.fail', ('bad ☃',), {}), ('no.such', (1,), {}),
                                        ('tasks.add', (1,), {}), ('tasks.add', (1, 2), {'countdown': 1}), ('tasks.add', (1, 2), {'expires': -10})]:
                app.send_task(name, args, queue=queue, task_id='%s-%s-%s-%s' % (queue, name, len(args), ''.join(options)), **options)
    ENDS = ('task-succeeded', 'task-failed', 'task-rejected', 'task-revoked')
    for _ in receiver.itercapture(limit=None, timeout=60, wakeup=False):
        if sum(events[-1]['type'] in ENDS for events in seen.values()) == 12: break
print(json.dumps(seen))`,
    )) as Record<string, Record<string, unknown>[]>;
    const told = (prefix: string): unknown =>
      Object.fromEntries(
        Object.entries(events)
          .filter(([id]) => id.startsWith(prefix))
          .map(([id, list]) => [id.slice(prefix.length), list.map(maskedEvent)]),
      );
    expect(Object.keys(told('js-') as object)).toHaveLength(6);
    // Only a celeriac worker reports the queue, and the ETA at the start.
    const [received] = events['js-tasks.add-2-'] ?? [];
    expect(received).toMatchObject({ type: 'task-received', queue: 'js' });
    const [delayed, started] = events['js-tasks.add-2-countdown'] ?? [];
    expect(Date.parse(String(started?.['celeriac_eta'])) - Date.parse(String(delayed?.['eta']))).toBe(0);
    expect(told('js-')).toEqual(told('py-'));
  });

  test("a celeriac and a Python worker report active, reserved and registered tasks alike, and celeriac's stats include Python's fields", async () => {
    const gate = closedGate();
    const [replies, kinds] = (await python(
      urls,
      `
for queue in ('js', 'py'):
    for i in range(10):
        app.send_task('tasks.gated', (${JSON.stringify(gate.path)},), {}, queue=queue, task_id='%s-%d' % (queue, i))
i = app.control.inspect(destination=['js@h', 'py@h'], timeout=60)
while True:
    active, reserved = i.active(safe=True), i.reserved()
    if all(len(v) == 2 for v in active.values()) and all(len(v) > 0 for v in reserved.values()): break
def kind(v):
    if isinstance(v, dict): return {k: kind(x) for k, x in sorted(v.items()) if k not in ('total', 'writes', 'celeriac')}
    if isinstance(v, list): return [kind(v[0])] if v else []
    return 'number' if isinstance(v, (int, float)) and not isinstance(v, bool) else type(v).__name__
stats = i.stats()
known = i.query_task('js-0', 'py-0', active['js@h'][0]['id'], active['py@h'][0]['id'], reserved['js@h'][0]['id'], reserved['py@h'][0]['id'])
print(json.dumps([[active, reserved, known, i.registered()], [kind(stats['js@h']), kind(stats['py@h'])]]))`,
    )) as [
      [Infos, Infos, Record<string, Record<string, [string, object]>>, Record<string, string[]>],
      [object, object],
    ];
    gate.open();
    const [active, reserved, known, registered] = replies;
    const first = (infos: Infos, node: string): unknown => masked(infos[node]?.[0]);
    expect(first(active, 'js@h')).toEqual(first(active, 'py@h'));
    expect(first(reserved, 'js@h')).toEqual(first(reserved, 'py@h'));
    for (const node of ['js@h', 'py@h']) {
      const [running, waiting] = [active[node]?.[0], reserved[node]?.[0]].map((info) => String(info?.['id']));
      expect(known[node]?.[running as string]?.[0]).toBe('active');
      expect(known[node]?.[waiting as string]?.[0]).toBe('reserved');
    }
    const common = (registered['py@h'] ?? []).filter((name) => name.startsWith('tasks.'));
    expect(registered['js@h']).toEqual(expect.arrayContaining(common));
    expect(kinds[0]).toMatchObject(without(kinds[1]));
  });
});

type Infos = Record<string, Record<string, unknown>[]>;

/** Masks the fields that vary between tasks and workers. */
function masked(info: Record<string, unknown> | undefined): unknown {
  const { id, hostname, time_start, worker_pid, delivery_info, ...rest } = info ?? {};
  const { routing_key: _, ...delivery } = delivery_info as Record<string, unknown>;
  return { ...rest, delivery, kinds: [typeof id, typeof hostname, typeof time_start, typeof worker_pid] };
}

function maskedEvent(event: Record<string, unknown>): unknown {
  const fixed = ['type', 'name', 'args', 'kwargs', 'result', 'exception', 'retries', 'terminated', 'signum', 'expired'];
  return Object.fromEntries(
    Object.entries(event)
      .filter(([name]) => name !== 'queue' && name !== 'celeriac_eta' && name !== 'celeriac_name')
      .toSorted(([a], [b]) => (a < b ? -1 : 1))
      .map(([name, value]) => [
        name,
        // The errors of JavaScript and Python for wrong arguments differ only in the placement of quotes.
        fixed.includes(name) ? value : value === null ? null : typeof value,
      ]),
  );
}

/** Removes the pool statistics, which describe Python's internals. */
function without(stats: object): object {
  const { pool: _, ...rest } = stats as Record<string, unknown>;
  return rest;
}
