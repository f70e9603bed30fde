/**
 * Eight common incidents, each answered in Chromium within three clicks from the overview, for a celeriac worker and a
 * Python worker. The manager has no app module, and Python sends all tasks.
 */
import { afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { HistoryKeys } from '../../../src/features/history/keys.ts';
import { TASK_RESOLUTIONS } from '../../../src/features/history/statistics/periods.ts';
import { countRun, RUNS_BY_NAME } from '../../../src/features/history/statistics/runs.ts';
import { TableWriter } from '../../../src/features/history/statistics/table-writer.ts';
import { bucketAt } from '../../../src/features/history/statistics/table.ts';
import { Celeriac, RedBeat } from '../../../src/index.ts';
import { COMMAND } from '../../support/commands.ts';
import { hasChromium, Operator, yes } from '../../support/console.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { untilRecording } from '../../support/history.ts';
import { launch, python, startPythonBeat, startPythonWorker, startWorker } from '../../support/processes.ts';
import { freePort } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const shop = join(root, 'test', 'fixtures', 'apps', 'console.mjs');
const REDBEAT = 'redbeat.RedBeatScheduler';
/** The queues of the celeriac worker and of the Python worker. */
const QUEUES = ['node', 'python'];

const redis = useRedis();
let broker: string;
let app: Celeriac;
let operator: Operator;
let folder: string;
let pythonSettings: Record<string, unknown>;

async function start(settings: Record<string, unknown>, managerEnv: NodeJS.ProcessEnv): Promise<void> {
  [folder, pythonSettings] = [tempFolder(), settings];
  broker = redis.freshDb();
  app = autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: broker, beatScheduler: REDBEAT }));
  const port = String(await freePort());
  const command = ['-b', broker, '--result-backend', broker, 'manager', '--open-access', '--port', port];
  [operator] = await Promise.all([
    Operator.start(`http://127.0.0.1:${port}`),
    launch(process.execPath, [join(root, 'dist', 'cli', 'main.js'), ...command], managerEnv, /manager ready/u),
  ]);
  await untilRecording(app);
}

const nodeWorker = (name: string, queue: string, more: Parameters<typeof startWorker>[1] = {}) =>
  startWorker({ broker }, { app: shop, args: ['-E', '-n', name, '-Q', queue, '-c', '4'], ...more });

const pythonWorker = (name: string, queue: string, args = ['-E', '-P', 'threads', '-c', '4'], more = {}) =>
  startPythonWorker(
    { broker },
    { app: 'shop_app', settings: pythonSettings, args: ['-n', name, '-Q', queue, ...args], ...more },
  );

/** Evaluates a Python expression in which `send(name, queue, *args, **options)` sends a task and returns its id. */
async function inPython<T = string[]>(expression: string): Promise<T> {
  const program = `from celery import chord
def send(name, queue, *args, **options): return app.send_task(name, args, queue=queue, **options).id
QUEUES = ${JSON.stringify(QUEUES)}
print(json.dumps(${expression}))`;
  return (await python({ broker }, program, pythonSettings)) as T;
}

/** A chord of three parts in `queue`, of which the last goes to a queue that no worker consumes. */
const hangingChord = (queue: string) =>
  inPython<{ body: string; parts: string[] }>(
    `(lambda body: {'body': body.id, 'parts': [part.id for part in body.parent.results]})(chord(
      [app.signature('reports.part', (region,), queue=to) for region, to in (('north', '${queue}'), ('south', '${queue}'), ('west', 'reports'))]
    )(app.signature('reports.join', queue='${queue}')))`,
  );

const reach = (state: string, ids: readonly string[]): Promise<void> =>
  until(`${ids.length} tasks to be ${state}`, async () =>
    (await Promise.all(ids.map((id) => app.history.get(id)))).every((task) => task?.state === state),
  );

/** Copies the statistics that the manager has stored so far to the hour before, as if the same had happened then. */
async function repeatAnHourAgo(): Promise<void> {
  const [keys, resolution] = [new HistoryKeys(new BrokerKeys()), TASK_RESOLUTIONS['1h']];
  const keyOf = (number: number): string => keys.bucket(RUNS_BY_NAME.name, resolution.stepMs, number);
  const now = bucketAt(Date.now(), resolution);
  for (const number of [now - 1, now])
    await app.broker.command('COPY', keyOf(number), keyOf(number - resolution.steps - 1));
}

/** Sends tasks of one second each to the queue `photos`. Three of four are `photos.resize`. */
const sendPhotos = (count: number): Promise<unknown> =>
  Promise.all(
    Array.from({ length: count }, (_, at) =>
      app.sendTask(at % 4 === 3 ? 'photos.index' : 'photos.resize', { queue: 'photos' }),
    ),
  );

(hasChromium ? describe : describe.skip)('with result_extended, task_send_sent_event and redbeat', () => {
  beforeAll(async () => {
    await start({ result_extended: true, task_send_sent_event: true }, { CELERY_BEAT_SCHEDULER: REDBEAT });
    // Rates are those of the last 40 seconds, so this backlog is old by the time that its test begins.
    await sendPhotos(1200);
    await Promise.all([nodeWorker('celeriac@shop-1', 'node'), pythonWorker('python@shop-2', 'python')]);
  });
  afterEach(() => {
    expect(operator.clicks).toBeLessThanOrEqual(3);
    expect(operator.troubles).toEqual([]);
  });

  test('the errors page groups failures by type and origin, and reruns a whole group or a selection', async () => {
    const gate = join(folder, 'fixed');
    const orders = await inPython(
      `[send('orders.ship', queue, order, '${gate}') for queue in QUEUES for order in range(4)]`,
    );
    await reach('FAILURE', [...orders, ...(await inPython(`[send('orders.charge', queue, 7) for queue in QUEUES]`))]);
    await operator.open();
    await operator.follow('All errors');
    await operator.sees('4 distinct errors');
    expect(await operator.row('Errors', 'RangeError').innerText()).toMatch(/console\.mjs:\d+[^]*orders\.ship\s+4\s/u);
    expect(await operator.row('Errors', 'LookupError').innerText()).toMatch(
      /shop_app\.py:\d+ in ship\s+orders\.ship\s+4\s/u,
    );
    expect(await operator.row('Errors', 'LookupError').locator('time').count()).toBe(2);
    await operator.inspect();

    writeFileSync(gate, '');
    await operator.act(operator.row('Errors', 'RangeError').getByRole('button'), '4 tasks sent again.', yes);
    await reach('SUCCESS', orders.slice(0, 4));
    await operator.follow(/LookupError/u);
    await operator.sees('4 tasks in the history');
    for (const order of [1, 2]) await operator.row('Tasks', `order ${order} `).getByRole('checkbox').check();
    await operator.inspect();
    await operator.act('Run again: 2 tasks', '2 tasks sent again.', yes);
    await reach('SUCCESS', orders.slice(5, 7));
    expect((await app.history.list({ name: 'orders.ship', state: 'FAILURE' })).total).toBe(2);
  });

  test('the statistics page lists task types that became slower first, and p95 links to the slow tasks', async () => {
    const types = "(('thumbnails.make', 'node'), ('invoices.print', 'python'))";
    const run = async (seconds: number, times: number, total: number): Promise<void> => {
      await reach(
        'SUCCESS',
        await inPython(`[send(name, queue, ${seconds}) for name, queue in ${types} for _ in range(${times})]`),
      );
      await until('the runs to be counted', async () => {
        const { rows } = await app.history.taskStatistics();
        return rows.filter(({ name, count }) => /^(?:thumbnails|invoices)/u.test(name) && count === total).length === 2;
      });
    };
    await run(0, 8, 8);
    await repeatAnHourAgo();
    await run(3, 2, 10);
    await operator.open();
    await operator.follow('All statistics');
    const slowest = async (): Promise<string[]> =>
      (await operator.table('Statistics').locator('tbody tr').allInnerTexts()).slice(0, 2).toSorted();
    await until('both types to come first', async () => /^invoices.*,thumbnails/su.test((await slowest()).join(',')));
    for (const row of await slowest()) expect(row).toMatch(/^\S+\s+10\s+0\s+0%.* ms\s+[\d.]+ s\s+[\d.]+× slower/su);
    await operator.sees('steady', operator.row('Statistics', 'orders.ship'));
    await operator.page.getByRole('img', { name: 'p95 of invoices.print over time' }).waitFor();
    expect(await operator.row('Statistics', 'orders.charge').innerText()).toMatch(/\s2\s+2\s+100%/u);
    await operator.inspect();
    await operator.button('p95').click();
    operator.clicks += 1;
    await operator.table('Statistics').locator('[aria-sort=descending]').getByText('p95', { exact: true }).waitFor();
    await operator.row('Statistics', 'invoices.print').locator('[data-title=p95] a').click();
    operator.clicks += 1;
    await operator.sees('2 tasks in the history');
  });

  test("a task type's page says since when it is slow, and a point of its chart opens the slow tasks", async () => {
    const [keys, resolution] = [new HistoryKeys(new BrokerKeys()), TASK_RESOLUTIONS['1h']];
    const writer = new TableWriter(app.broker, keys, RUNS_BY_NAME, 33_554_432);
    const startOf = (stepsAgo: number, now: number): number =>
      (bucketAt(now, resolution) - stepsAgo) * resolution.stepMs;
    const now = Date.now();
    for (const [at, seconds] of [1, 1, 1, 1, 8, 8, 8].entries()) {
      const atMs = startOf(9 - at, now);
      countRun(writer.row(atMs, 'labels.print'), { kind: 'succeeded', atMs, task: {}, seconds });
    }
    for (const { key, value } of await writer.flush(now)) await app.broker.command('SET', key, value, 'NX');
    await operator.open('statistics?period=1h');
    await operator.follow('labels.print');
    const clock = (stepsAgo: number): string => new Date(startOf(stepsAgo, now)).toTimeString().slice(0, 5);
    await operator.sees(new RegExp(`^Slower since .* ${clock(5)}: p95 rose from (?:1 s|9\\d\\d ms) to [78]`, 'u'));
    await operator.page.getByRole('link', { name: 'the point succeeded at' }).press('End');
    await operator.sees(/^Open succeeded at [\d:]+: 0 so far$/u);
    await operator.page.getByRole('link', { name: 'the point p95 at' }).press('Home');
    await operator.sees(`Open p95 at ${clock(9)}`);
    await operator.page.keyboard.press('Enter');
    await operator.sees(/Only tasks that ran for \d+ ms or longer/u);
  });

  test('a search finds waiting and scheduled tasks, and the task page explains why one has not run', async () => {
    const [, , misrouted = ''] = await inPython(
      `[*(send('mails.send', queue, 'ann@acme.example', countdown=1800) for queue in QUEUES), send('mails.send', 'mials', 'ann@acme.example')]`,
    );
    await until(
      'both workers to schedule theirs',
      async () => (await app.history.list({ search: 'ann@acme', state: 'RECEIVED' })).total === 2,
    );
    await operator.open();
    await operator.type('Find a task', 'ann@acme');
    await operator.row('Waiting tasks', /scheduled.*node/su).waitFor();
    await operator.row('Waiting tasks', /scheduled.*python/su).waitFor();
    await operator.inspect();
    await operator.follow('mails.send', operator.row('Waiting tasks', 'mials'));
    await operator.sees('no responding worker consumes this queue');
    expect(operator.page.url()).toContain(misrouted);
    await operator.inspect();
  });

  test("a queue's page shows its depth, rates, time until empty, and the task types that fill it", async () => {
    const workers = { destination: ['celeriac@shop-1', 'python@shop-2'], reply: true };
    const figures = operator.page.locator('.figures');
    /** Waits until the figures match, and returns the rates in and out per second. */
    const rates = async (rateIn: string, untilEmpty: string): Promise<number[]> => {
      const pattern = new RegExp(
        String.raw`In\s+(${rateIn})/min\s+Out\s+(?!0/)([\d.,]+)/min\s+Until empty\s+${untilEmpty}`,
        'u',
      );
      let text = '';
      const matches = async (): Promise<boolean> => pattern.test((text = await figures.innerText()));
      await until(`the figures to match ${pattern.source}`, matches, 120_000);
      return (pattern.exec(text) ?? []).slice(1).map((perMinute) => Number(perMinute.replace(',', '')) / 60);
    };
    await app.control.addConsumer('photos', workers);
    try {
      await operator.open();
      await operator.follow('photos', operator.table('Queues'));
      const [, draining = 0] = await rates('0', String.raw`[\d.]+ (?:s|min|h)\b`);

      // The workers' eight slots finish at most 320 tasks in the 40 seconds that the rates cover, and prefetch 32.
      await sendPhotos(600);
      const [arriving = 0, leaving = 0] = await rates(String.raw`[\d.,]+`, String.raw`grows by [\d.,]+/min`);
      expect(arriving).toBeGreaterThan(leaving);
      // In the shortest span, the 5 seconds between two samples, they take 40 tasks and those 32.
      expect(Math.max(draining, leaving)).toBeLessThan(15);
      await operator.page.getByRole('img', { name: /^The depth went from [\d,]+ to 1,\d{3}/u }).waitFor();
      await operator.row('Tasks that fill the queue', /photos\.resize\s*7\d(?:\.\d)?%/u).waitFor();
      await operator.row('Tasks that fill the queue', /photos\.index\s*2\d(?:\.\d)?%/u).waitFor();
      await operator.sees('celeriac@shop-1, python@shop-2');
      for (const worker of workers.destination)
        expect((await app.history.list({ name: 'photos.*', state: 'SUCCESS', worker })).total).toBeGreaterThan(0);
      await operator.inspect();
    } finally {
      await app.control.cancelConsumer('photos', workers);
    }
    await operator.act('Purge: photos', 'deleted from photos', yes);
  });

  test('an operator pages through waiting tasks, revokes one, and starts a scheduled one immediately', async () => {
    const backlog = await inPython(`[send('mails.send', 'backlog', f'user{at}@example.com') for at in range(60)]`);
    const later = await inPython(`[send('mails.send', queue, 'bob@example.com', countdown=1800) for queue in QUEUES]`);
    await reach('RECEIVED', later);
    await operator.open();
    await operator.follow('backlog', operator.table('Queues'));
    await operator.button('Next page').click();
    await operator.row('Waiting tasks', 'user55@').waitFor();
    await operator.act(`Revoke: mails.send ${backlog[55]?.slice(0, 8)}`, '1 task revoked', yes);
    await operator.row('Waiting tasks', /revoked.*user55@/su).waitFor();
    const worker = await nodeWorker('celeriac@backlog', 'backlog');
    await reach('SUCCESS', backlog.toSpliced(55, 1));
    await reach('REVOKED', backlog.slice(55, 56));
    await worker.stop();

    await operator.open();
    await operator.follow('Waiting', operator.page.getByRole('navigation'));
    await operator.row('Waiting tasks', /bob@.*python@shop-2 keeps it in memory, so it cannot be run now/su).waitFor();
    await operator.inspect();
    await operator.act(`Run now: mails.send ${later[0]?.slice(0, 8)}`, /now/u, yes);
    await reach('SUCCESS', later.slice(0, 1));
  });

  test.each(QUEUES)(
    'each task of a stuck chord on a %s worker shows the whole graph and the blocking task',
    async (queue) => {
      const { body, parts } = await hangingChord(queue);
      await reach('SUCCESS', parts.slice(0, 2));
      for (const id of [parts[0] ?? '', parts[2] ?? '', body]) {
        await operator.open();
        await operator.type('Find a task', id);
        const graph = operator.page.getByRole('group', { name: 'The tasks of this canvas' });
        await graph.getByRole('link', { name: 'reports.join not sent yet' }).waitFor();
        expect(await graph.getByRole('link', { name: 'reports.part success' }).count()).toBe(2);
        expect(await graph.getByRole('link', { name: 'holds up the rest' }).getAttribute('href')).toContain(parts[2]);
        await operator.sees('in queue reports', operator.page.getByRole('list', { name: 'Blocking tasks' }));
      }
      await operator.inspect();
    },
  );

  test('the console shows a dead worker and the state of each of its tasks, and reruns the lost ones', async () => {
    const [env, settings] = [{ SHOP_HANGS: '1' }, { result_extended: true, task_track_started: true }];
    const doomed = await Promise.all([
      nodeWorker('celeriac@doomed', 'videos', { env, settings }),
      pythonWorker('python@doomed', 'films', undefined, { env, settings: { ...pythonSettings, ...settings } }),
    ]);
    // The history has these arguments only masked and truncated.
    const video = { token: 'hunter2', title: 'x'.repeat(2000) };
    const ids = await inPython(
      `[*(send('videos.encode', queue, ${JSON.stringify(video)}) for queue in ('videos', 'films')), send('videos.upload', 'videos', 3)]`,
    );
    const part = await inPython<string>(
      `chord([app.signature('videos.encode', (4,), queue='films')])(app.signature('reports.join', queue='node')).parent.results[0].id`,
    );
    await reach('STARTED', [...ids, part]);
    const early = await inPython<string>(`send('mails.send', 'films', 'later@example.com', countdown=3600)`);
    const parked = await app.sendTask('mails.send', { args: ['cy@example.com'], queue: 'videos', countdown: 3600 });
    await reach('RECEIVED', [early, parked.id]);
    await reach('SUCCESS', [(await app.sendTask('reports.part', { args: ['east'], queue: 'videos' })).id]);
    await until('the workers to store that they have started', async () =>
      (await Promise.all([...ids, part].map((id) => app.asyncResult(id).state()))).every(
        (state) => state === 'STARTED',
      ),
    );
    await expect(app.history.rerun(ids[0] ?? '')).rejects.toThrow('its state is STARTED');
    await Promise.all(doomed.map((worker) => worker.kill()));
    await operator.open('errors');
    await operator.page.getByRole('heading', { name: 'Errors', level: 1 }).waitFor();
    await operator.open();
    const panel = operator.page.locator('.card').filter({ hasText: 'All workers' });
    await panel.locator('tbody tr').first().waitFor();
    expect(await panel.innerText()).toMatch(/No reply from .*celeriac@doomed|celeriac@doomed\s*lost/u);
    await app.control.addConsumer('videos', { destination: ['celeriac@shop-1'], reply: true });
    await Promise.all([reach('LOST', [...ids.slice(0, 2), part]), reach('SUCCESS', ids.slice(2))]);
    await operator.open();
    await operator.condition('Worker python@doomed');
    const hung = await operator.condition('its part videos.encode was lost');
    expect(await hung.getByRole('link', { name: 'See the chord' }).getAttribute('href')).toContain(part);
    await operator.inspect();
    await operator.follow('2 tasks were lost');
    await operator.table('Tasks').getByRole('checkbox', { name: 'Select all' }).check();
    expect(await operator.row('Tasks', /lost.*videos\.encode.*python@doomed/su).count()).toBe(2);
    await operator.button('Run again: 2 tasks').click();
    await operator.sees('2 tasks would be sent again.', operator.page.getByRole('dialog'));
    await operator.sees('Each of 2 tasks: Its worker died while it ran', operator.page.getByRole('dialog'));
    await operator.inspect();
    await operator.follow('2 tasks', operator.page.getByRole('dialog'));
    await operator.page.getByRole('dialog').waitFor({ state: 'hidden' });
    await operator.open(`tasks/${early}`);
    await operator.act('Return to its queue', '1 task sent again.', (dialog) =>
      operator.sees('still waits for its ETA', dialog),
    );
    expect((await app.control.listWaiting({ queue: 'films', state: 'queued' })).tasks).toMatchObject([{ id: early }]);
    for (const name of ['python@doomed', 'celeriac@doomed']) {
      await operator.open();
      await operator.follow('See its tasks', await operator.condition(`Worker ${name}`));
      await operator.sees('It stopped responding without shutting down. It was last seen');
      await operator
        .row(`Tasks of ${name}`, /videos\.encode.*running\s*lost/su)
        .first()
        .waitFor();
    }
    await operator.row('Tasks of celeriac@doomed', /videos\.upload.*success.*celeriac@shop-1/su).waitFor();
    expect(await operator.table('Tasks of celeriac@doomed').innerText()).toMatch(
      /running.*running.*mails\.send \w+\s+waiting.*reports\.part \w+\s+ended\s+success/su,
    );
    await operator.inspect();
    await operator.open('workers');
    await operator.row('Missing workers', 'python@doomed').waitFor();
    await operator.inspect();
    await operator.act('Dismiss: python@doomed', 'is no longer listed', yes);
    await operator.row('Missing workers', 'python@doomed').waitFor({ state: 'hidden' });
    await nodeWorker('celeriac@doomed', 'idle');
    await operator.sees(/responding workers.*An earlier process of celeriac@doomed/su, operator.page.locator('body'));
    await operator.follow('An earlier process of celeriac@doomed');
    await operator.follow('videos.encode', operator.table('Tasks of celeriac@doomed'));
    await operator.sees('This task was lost');
    expect((await operator.page.locator('main').innerText()).match(/died/gu)).toHaveLength(1);
    await operator.choose('Send a task: videos.encode');
    const sending = operator.page.getByRole('dialog');
    expect(await sending.getByLabel('Queue').inputValue()).toBe('videos');
    await operator.sees('does not complete its chord', sending);
    await sending.locator('[type=submit]').click();
    expect(await sending.locator('input:invalid').getAttribute('name')).toBe('args');
    await operator.page.keyboard.press('Escape');
    await operator.act('Run again: videos.encode', '1 task sent again.', (dialog) =>
      operator.sees('may have done some or all of its work', dialog),
    );

    // Of two operators, only one sends the task, also while it waits without a consumer.
    const rerun = async (): Promise<number> => (await app.history.rerunAll(ids.slice(1, 2))).sent.length;
    expect([...(await Promise.all([rerun(), rerun()])).toSorted((a, b) => a - b), await rerun()]).toEqual([0, 1, 0]);
    await app.control.addConsumer('films', { destination: ['python@shop-2'], reply: true });
    for (const id of ids.slice(0, 2)) expect(await app.asyncResult(id).get()).toEqual(video);

    await operator.open(`tasks/${part}`);
    await operator.sees('Revoke this task to end the chord');
    expect(await operator.button(/: videos\.encode$/u).innerText()).toBe('Revoke');
    await operator.act('Revoke: videos.encode', '1 task revoked.', (dialog) =>
      operator.sees('its chord fails', dialog),
    );
    await reach('REVOKED', [part]);
    await operator.page.getByRole('link', { name: /revoked · first run lost$/u }).waitFor();
  });

  test("the schedules page shows an overdue entry, and reports no running beat until Python's beat starts", async () => {
    const redbeat = autoClose(new RedBeat(app));
    await redbeat.save({
      name: 'digest',
      task: 'mails.send',
      args: ['all'],
      schedule: 3600,
      options: { queue: 'node' },
    });
    await redbeat.reschedule('digest', new Date(Date.now() - 2 * 3_600_000));
    // This is what a beat leaves if it sends the entry and then dies.
    const meta = JSON.parse((await app.broker.command('HGET', 'redbeat:digest', 'meta')) as string) as object;
    await app.broker.command('HSET', 'redbeat:digest', 'meta', JSON.stringify({ ...meta, total_run_count: 1 }));
    await app.broker.command('ZADD', 'redbeat::schedule', Date.now() / 1000 - 3600, 'redbeat:digest');
    await operator.open();
    await operator.page.reload();
    await operator.follow('Open the schedules', await operator.condition('No beat is running'));
    await operator.sees('No beat is running');
    await operator.row('Schedules', /overdue.*digest.*6\d min late/su).waitFor();
    await operator.inspect();
    await startPythonBeat({ broker }, { settings: { redbeat_redis_url: broker } });
    await operator.sees('A beat is running');
    await operator.row('Schedules', /enabled.*digest/su).waitFor();
  });
});

(hasChromium ? describe : describe.skip)("the console with Python's default settings", () => {
  beforeAll(async () => {
    const schedule = { digest: { task: 'mails.send', schedule: 60 } };
    await start({}, { CELERIAC_PYTHON_BEAT_SCHEDULE: JSON.stringify(schedule) });
    await pythonWorker('python@plain', 'python', ['-P', 'prefork', '-c', '1']);
  });

  test('the workers page flags a worker that sends no events, and an admin enables them and resizes its pool', async () => {
    await operator.open('workers');
    // A Python worker cannot be asked whether it sends events. That shows only once it has run a task.
    await operator.row('Workers', /python@plain.*unknown/su).waitFor();
    await inPython(`send('mails.send', 'python', 'ann@example.com')`);
    await operator.row('Workers', /python@plain.*sends no events/su).waitFor();
    await operator.act('Turn on events: python@plain', '1 worker turned task events on');
    await operator.row('Workers', 'sends no events').waitFor({ state: 'hidden' });
    await operator.act('Resize: python@plain', /python@plain/u, async (dialog) => {
      expect(await dialog.getByLabel('Pool size').inputValue()).toBe('1');
      await dialog.getByLabel('Pool size').fill('2');
    });
    await operator.row('Workers', '0 of 2').waitFor();
  });

  test('the console explains that queue names and wait times need task_send_sent_event, and reruns need result_extended', async () => {
    const [id = ''] = await inPython(`[send('orders.charge', 'python', 7)]`);
    await reach('FAILURE', [id]);
    const missing = operator.page.getByRole('list', { name: 'What is missing' });
    await operator.open('tasks?queue=python');
    await operator.sees('task_send_sent_event', missing);
    await operator.sees('The history reaches back');
    await operator.open();
    await operator.sees('task_send_sent_event', missing);
    await operator.page.getByRole('img', { name: /^Latest wait unknown/u }).waitFor();
    await operator.follow('task_send_sent_event', missing);
    await operator.sees('app.conf.task_send_sent_event = True');
    for (const [view, lacking] of [
      ['', 'wait'],
      ['tasks?queue=python', 'queue'],
    ]) {
      await operator.open(view);
      await operator.follow(/^\d+ tasks?$/u, missing);
      await operator.sees(`Only tasks whose ${lacking} is not known.`);
      await operator.row('Tasks', 'orders.charge').waitFor();
    }
    await operator.open(`tasks/${id}`);
    await operator.action('Send a task: orders.charge').waitFor({ state: 'attached' });
    await operator.sees('That helps only later tasks');
    expect(await operator.action('Run again').count()).toBe(0);
    await operator.follow('result_extended', operator.page.locator('.hint'));
    await operator.sees('app.conf.result_extended = True');
  });

  test('the console shows which header task blocks a hanging chord', async () => {
    const { parts } = await hangingChord('python');
    await reach('SUCCESS', parts.slice(0, 2));
    await operator.open(`tasks/${parts[0]}`);
    await operator.sees('in queue reports', operator.page.getByRole('list', { name: 'Blocking tasks' }));
    await operator.inspect();
  });

  test('without redbeat, an entry is never overdue, and the state of the beat is unknown', async () => {
    await operator.open('schedules');
    await operator.sees('It is unknown if a beat is running');
    await operator.sees('redbeat');
    await operator.row('Schedules', /enabled.*digest.*sent by Python's beat\s*unknown/su).waitFor();
    expect(operator.troubles).toEqual([]);
  });

  test('the console shows a problem that doctor found, without the suggested shell command', async () => {
    await nodeWorker('python@plain', 'node');
    await operator.open();
    await operator.page.getByText('Findings that are not incidents').click();
    await operator.sees(/Several workers are named python@plain.*give each its own name\.\s*$/u);
    expect(await operator.page.locator('main').innerText()).not.toMatch(COMMAND);
  });
});
