/** `why` and `queues` beside real Python workers. */
import { beforeAll, describe, expect, jest, test } from '@jest/globals';
import { Celeriac, type Whereabouts } from '../../../src/index.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { findPython, python, startPythonWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const patient = { timeout: 10 };

(findPython() === undefined ? describe.skip : describe)('with Python workers', () => {
  const server = useRedis();
  let url: string;
  let app: Celeriac;

  beforeAll(async () => {
    url = server.freshDb();
    app = autoClose(new Celeriac('operations', { brokerUrl: url, resultBackend: url }));
    const args = (name: string, queue: string): string[] => ['-P', 'threads', '-c', '1', '-n', name, '-Q', queue];
    await Promise.all([
      startPythonWorker({ broker: url }, { args: args('mails@py', 'mails'), celery: '5.6' }),
      startPythonWorker({ broker: url }, { args: args('other@py', 'other') }),
    ]);
  });

  async function settled(id: string, place: string): Promise<Whereabouts> {
    await until(`the task to be ${place}`, async () => (await app.why(id, patient)).place === place);
    return app.why(id, patient);
  }

  test.each(['mails', 'other'])(
    'app.why finds the running, reserved and scheduled tasks of the Python worker on queue %s',
    async (queue) => {
      const gate = closedGate();
      const [running, reserved, scheduled, body] = (await python(
        { broker: url },
        `from celery import chord
on = {'queue': '${queue}'}
sent = [gated.apply_async([${JSON.stringify(gate.path)}], **on), echo.apply_async([1], **on), echo.apply_async([1], countdown=3600, **on)]
sent.append(chord([echo.s(1).set(queue='nobody', task_id='part-${queue}')])(echo.s()))
print(json.dumps([each.id for each in sent]))`,
      )) as [string, string, string, string];
      const worker = { name: `${queue}@py`, isAlive: true };
      expect(await settled(running, 'running')).toMatchObject({ taskName: 'tasks.gated', worker });
      expect(await settled(reserved, 'reserved')).toMatchObject({ queue, worker });
      expect(await settled(scheduled, 'scheduled')).toMatchObject({ queue, worker, waitsFor: { kind: 'time' } });
      expect((await app.why(body, patient)).waitsFor).toMatchObject({
        size: 1,
        missing: [{ taskId: `part-${queue}`, place: 'queued' }],
      });
      expect((await app.control.listQueues(patient)).find(({ name }) => name === queue)).toMatchObject({
        reserved: 2,
        consumers: [worker.name],
      });
      gate.open();
      await settled(reserved, 'ended');
    },
  );

  test('pausing a queue cancels its Python consumers, and resuming restores only those consumers', async () => {
    // A pause or resume waits only two seconds for each reply, and a repetition would get another report.
    const broadcast = app.control.broadcast.bind(app.control);
    const spy = jest.spyOn(app.control, 'broadcast');
    spy.mockImplementation((method, args, options) => broadcast(method, args, { ...options, ...patient }));
    onCleanup(() => spy.mockRestore());
    await until('the worker to answer', async () => (await app.control.pauseQueue('mails')).told.length > 0);
    const consumers = async () =>
      (await app.control.listQueues(patient)).find(({ name }) => name === 'mails')?.consumers;
    expect(await consumers()).toEqual([]);
    // A second pause finds no consumer, and must not forget the first one's.
    expect(await app.control.pauseQueue('mails')).toMatchObject({ wasPaused: true, told: [] });
    expect(await app.control.resumeQueue('mails')).toMatchObject({ told: ['mails@py'], unconfirmed: [] });
    expect(await consumers()).toEqual(['mails@py']);
    expect(await (await app.sendTask('tasks.who', { queue: 'mails' })).get({ timeout: 60 })).toBe('mails@py');
  });
});
