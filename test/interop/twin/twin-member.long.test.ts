/**
 * Runs each Python program against a Python worker and an equivalent celeriac worker. Remote control replies, events
 * and results must match. twin/twin_app.py defines the helpers that the programs use.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { Troupe } from './troupe.ts';

let troupe: Troupe;

beforeAll(async () => {
  troupe = await Troupe.gather();
  await troupe.run('import datetime, decimal\nfrom uuid import UUID\nlisten()');
});

async function expectTheSame(code: string): Promise<void> {
  const [theirs, ours] = await troupe.run(code);
  expect(theirs).not.toHaveProperty('raised');
  expect(ours).toEqual(theirs);
}

describe('remote control', () => {
  test('inspect reports active, reserved and scheduled tasks as Celery does', async () => {
    await expectTheSame(`
hold(shadow='shown')
app.send_task('t.echo', (1, UUID(int=5)), {'k': None}, task_id='waiting', priority='3')
app.send_task('t.echo', task_id='later', eta='2099-01-01T00:00:00+05:00', priority=5)
until(lambda: ask('reserved') and ask('scheduled'))
answer = [ask(what) for what in ('active', 'reserved', 'scheduled')]
answer += [ask('active', safe=True)]
answer += [list(ask('query_task', ids=ids).items()) for ids in ('held', ['later', 'no', 'waiting', 'held', 'later'])]
answer += [ask('revoke', task_id='later')]
let_go()`);
    // Celery lists a revoked task until its ETA. celeriac discards it immediately.
    const state = await troupe.runAtOurs(`
until(lambda: not ask('scheduled'))
answer = app.AsyncResult('later').state`);
    expect(state).toBe('REVOKED');
  });

  const odd: readonly (readonly [command: string, ...args: string[]])[] = [
    ['query_task', '', 'ids=None', 'ids=5', 'ids={"a": 1}', 'ids=[["a"]]', 'ids=[None, 5]'],
    ['registered', 'taskinfoitems=5', 'taskinfoitems=[5, "_x", "nope"]', 'taskinfoitems=[]'],
    ['report', 'x=1'],
    ['hello', 'from_node="w@h"', ''],
    ['clock', 'x=1'],
    ['revoke', '', 'task_id=None', 'task_id=[]', 'task_id=["r1", "r1"]', 'task_id=[["r1"]]', 'task_id={"r1": 1}'],
    ['revoke', 'task_id=[None]', 'task_id=True', 'task_id="r2", terminate="no"', 'task_id="r2", signal="NOPE"'],
    [
      'revoke',
      ...['"nope"', '"NOPE"', '999', '"15"', '[9]', '""'].map((name) => `task_id="r", terminate=1, signal=${name}`),
    ],
    ['terminate', 'task_id="r"', 'task_id="r", signal="KILL"', 'task_id="r", signal=9', 'task_id=["r"], signal=True'],
    [
      'revoke_by_stamped_headers',
      ...['{"a": "b"}', '["a=b"]', '["a"]', '"a=b"', '[]', 'None'].map((h) => `headers=${h}`),
    ],
    ['revoke_by_stamped_headers', ...['{"a": 5}', '{"a": None}', '[5]'].map((h) => `headers=${h}`), ''],
    ['revoke_by_stamped_headers', 'headers={"a": "b"}, terminate=True', 'headers={"a": "b"}, signal="NOPE"'],
    [
      'rate_limit',
      ...['"9/m"', '"9"', '9.5', 'True', '"9/x"', '"x"', '[1]'].map((r) => `task_name="t.none", rate_limit=${r}`),
    ],
    ['rate_limit', ...['0', '""', 'None'].map((r) => `task_name="t.none", rate_limit=${r}`)],
    [
      'rate_limit',
      ...['"nope"', 'None', '["t.none"]', '{"a": 1}'].map((n) => `task_name=${n}, rate_limit=1`),
      'rate_limit=1',
    ],
    [
      'time_limit',
      ...['50, soft=40', '"50"', '50.5, soft="40"', 'True', '0', 'None'].map((t) => `task_name="t.none", hard=${t}`),
    ],
    ['time_limit', '', 'task_name="nope"', 'task_name=["t.none"]', 'x=1'],
    ['pool_grow', ...['0', '"1"', '[1]', 'None', '1.5', '{}'].map((n) => `n=${n}`)],
    ['add_consumer', '', 'queue="q", exchange="e", exchange_type="topic", routing_key="a.#"'],
    ['cancel_consumer', '', 'queue="q"', 'queue="q"'],
    ['nope', ''],
  ];
  test.each(odd)('the command %s gives the same replies as Celery to unusual arguments', (command, ...args) =>
    expectTheSame(`answer = [${args.map((each) => `ask('${command}'${each === '' ? '' : ', '}${each})`).join(', ')}]`),
  );

  test('inspect registered reports the same task options as Celery', () =>
    expectTheSame(`
names = '''max_retries name acks_late rate_limit default_retry_delay ignore_result serializer priority typing throws trail
  track_started store_errors_even_if_ignored resultrepr_maxsize time_limit soft_time_limit reject_on_worker_lost
  retry_on_worker_lost send_events acks_on_failure_or_timeout acks_on_failure acks_on_timeout compression queue autoretry_for
  retry_backoff retry_jitter retry_backoff_max store_eager_result'''
answer = [ask('registered'), ask('registered', taskinfoitems=names.split())]`));

  test('a task whose id is a UUID object appears in inspect replies and events, and can be revoked', async () => {
    await expectTheSame(`
ids = [UUID(int=number) for number in (1, 2, 3)]
hold(ids[0])
app.send_task('t.echo', task_id=ids[1])
app.send_task('t.echo', task_id=ids[2], eta='2099-01-01T00:00:00')
scheduled = lambda: [each for each in ask('scheduled') if each['request']['id'] != 'later']
until(lambda: ask('reserved') and scheduled())
answer = [ask('active'), ask('reserved'), scheduled()]
let_go()
pass_through()
answer += [repr(events(each)) for each in ids]`);
    // Celery also revokes the task, but replies with an error, and cannot serialize its reply to query_task.
    const id = '00000000-0000-0000-0000-000000000003';
    const found = await troupe.runAtOurs(`
answer = [*[list(ask('query_task', ids=each)) for each in (ids[2], str(ids[2]))], ask('revoke', task_id=ids[2])]
until(lambda: not ask('query_task', ids=ids[2]))`);
    expect(found).toEqual([[id], [id], { ok: `tasks {'${id}'} flagged as revoked` }]);
  });
});

describe('events and results', () => {
  test.each([
    `'t.echo', 1, "é'", eta=datetime.datetime(2020, 1, 1), expires='2099-01-01T00:00:00Z'`,
    `'t.one', [decimal.Decimal('1.50'), b'ab', 1.5, {'k': 'x' * 2000}]`,
    `'t.one', 1, UUID(int=5), datetime.date(2030, 1, 1)`,
    `'t.none', shadow='other', headers={'x': 1}, priority='3'`,
    `'t.spawn_result', kwargs={'sig': app.signature('t.one', task_id='sent')}`,
    `'t.spawn_result', kwargs={'sig': group([app.signature('t.one', task_id=each) for each in 'ab'], task_id='g')}`,
    `'t.ignored'`,
    `'t.fail', fails=True`,
    `'t.fail_late', fails=True`,
    `'t.fail_ignored', fails=True`,
    `'t.expected', fails=True`,
    `'t.err_id', fails=True`,
    `'t.exhausted', fails=True`,
    `'t.ignore'`,
    `'t.reject'`,
    `'t.reject_late'`,
    `'t.requeue', again=True`,
    `'t.state'`,
    `'t.state_ignore'`,
    `'t.nobody_knows', again=True, group_id='g', parent_id='p'`,
    `'t.echo', expires=-5`,
    `'t.echo', eta='nonsense'`,
    `'t.hold', soft_time_limit=1, fails=True`,
  ])("events and result match Celery's for the call (%s)", (task) => expectTheSame(`answer = play(${task})`));

  test.each([
    ['revoked', `ask('revoke', task_id='w1')`],
    ['revoked by a stamp', `ask('revoke_by_stamped_headers', headers={'w2': ['v', 'w']})`],
    ['terminated', `ask('revoke', task_id=['w3'], terminate=True)`],
  ])('a reserved task that is %s ends as in Celery', (_how, command) =>
    expectTheSame(`
name = '${/w\d/u.exec(command)?.[0] ?? ''}'
hold()
app.signature('t.echo').apply_async(task_id=name, headers={'stamped_headers': [name], 'stamps': {name: 'v'}, name: 'v'})
until(lambda: ask('reserved'))
answer = [${command}, ask('reserved'), app.AsyncResult(name).state]
let_go()
answer += [end_of(name)]`),
  );

  test.each([
    `ask('revoke', task_id='e1', terminate=True)`,
    `ask('terminate', task_id=['e2'], signal='KILL')`,
    `ask('revoke_by_stamped_headers', headers={'e3': 'v'}, terminate=True)`,
  ])('a running task is terminated as in Celery by %s', (command) =>
    expectTheSame(`
name = '${/e\d/u.exec(command)?.[0] ?? ''}'
hold(name, headers={'stamped_headers': [name], 'stamps': {name: 'v'}, name: 'v'})
answer = [${command}]
until(lambda: app.AsyncResult(name).ready())
answer += [end_of(name)]`),
  );

  test('revoking an unsent or a finished task has the same effect as in Celery', () =>
    expectTheSame(`
answer = [ask('revoke', task_id='early'), app.AsyncResult('early').state]
app.send_task('t.echo', task_id='early')
app.send_task('t.echo', task_id='done')
pass_through()
answer += [ask('revoke', task_id='done'), ask('revoke', task_id='done', terminate=True), end_of('early'), end_of('done')]`));

  test('saving, restoring, forgetting and deleting a group have the same effects as in Celery', () =>
    expectTheSame(`
parts = [app.signature(name, args=(1,), task_id=name) for name in ('t.echo', 't.fail', 't.fail_ignored')]
group(parts).apply_async(task_id='saved').save()
pass_through()
restored = GroupResult.restore('saved', app=app)
answer = [seen(restored), restored.waiting(), got(restored), told(restored.results[0].get())]
restored.forget()
answer += [seen(restored)]
restored.delete()
answer += [GroupResult.restore('saved', app=app)]`));
});
