/** The tests common to all database backends. Call it inside a `describe` whose site has created its tables. */
import { expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ChordPart } from '../../../src/backend/chords.ts';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { failLostPart } from '../../../src/operations/rerun/lost-part.ts';
import { storeFailure } from '../../../src/features/history/failures.ts';
import { HistoryKeys } from '../../../src/features/history/keys.ts';
import { SEND_RERUN } from '../../../src/features/history/scripts.ts';
import { chord } from '../../../src/index.ts';
import { decodeEnvelope } from '../../../src/protocol/envelope.ts';
import { toWireException } from '../../../src/protocol/exceptions.ts';
import { autoClose } from '../../support/fixture.ts';
import { calls, Proxy, pushes, type Instant } from '../../support/proxy.ts';
import { until } from '../../support/until.ts';
import { endedParts, record } from './contract.ts';
import type { Site } from './site.ts';
import { calling } from './with-python.ts';

export const LATE = { task_acks_late: true, celeriac_lease_seconds: 2, celeriac_recovery_interval: 0.5 };

export function inDatabase(site: () => Site): void {
  test('the cleanup task deletes old results and groups, and only those', async () => {
    // In other zones a row's time is ambiguous, and the cleanup assumes the later one.
    const inUtc = { timezone: 'UTC' };
    const backend = await site().app(inUtc).backend();
    const [id, fresh] = [randomUUID(), randomUUID()];
    await backend.store(record(id, 'SUCCESS'));
    await backend.groups.save(id, [[id, null], []]);
    const cleanUp = (seconds: number | null): Promise<unknown> =>
      site()
        .app({ ...inUtc, result_expires: seconds })
        .signature('celery.backend_cleanup')
        .apply()
        .then((result) => result.get());
    await cleanUp(null);
    expect(await backend.fetch(id)).toMatchObject({ status: 'SUCCESS' });
    await until('the old rows are gone', async () => {
      await cleanUp(0.001);
      return (await backend.groups.restore(id)) === null;
    });
    await backend.store(record(fresh, 'SUCCESS'));
    await cleanUp(600);
    expect(await backend.fetchMany([id, fresh])).toMatchObject([{ status: 'PENDING' }, { status: 'SUCCESS' }]);
  });

  test('a task can be rerun after another client reset its result and then stalled', async () => {
    const app = site().app();
    const backend = await app.backend();
    const keys = new HistoryKeys(new BrokerKeys());
    const [id, queue] = [randomUUID(), randomUUID()];
    await app.sendTask('py.add', { args: [1, 2], taskId: id, queue });
    const message = (await app.broker.command('RPOP', queue)) as string;
    const extended = { name: 'py.add', args: [1, 2], kwargs: {}, worker: 'py', retries: 0, queue };
    await backend.store({ ...record(id, 'FAILURE', toWireException(new Error('declined'))), extended });
    // Django stores only the text of the arguments, so there the worker must have kept the message.
    const facts = { name: 'py.add', queue, worker: 'node' };
    if (site().kind === 'django-db')
      await storeFailure(app.broker, keys, { seconds: 600, tasks: 10, bytes: 100_000 }, { id, facts, message });
    const proxy = await Proxy.start(site().broker);
    const holding = proxy.hold('command', calls(SEND_RERUN));
    const client = site().app({ broker_url: proxy.url });
    const stalled = client.history.rerun(id).catch(String);
    const held = await holding;
    expect(await backend.fetch(id)).toMatchObject({ status: 'PENDING' });
    await app.broker.command('DEL', keys.rerunLock(id));
    await app.history.rerun(id);
    held.pass();
    expect(await stalled).toContain('another client has just sent it');
    const sent = (await app.broker.command('LRANGE', queue, 0, -1)) as string[];
    expect(sent.map((text) => JSON.parse(atob(decodeEnvelope(text).body)) as unknown)).toMatchObject([
      [[1, 2], {}, {}],
    ]);
    expect(await backend.fetch(id)).toMatchObject({ status: 'PENDING' });
  });

  test('a result is stored despite an overlong task name or a NUL in its traceback', async () => {
    const backend = await site().app().backend();
    const id = randomUUID();
    const extended = { name: 'é'.repeat(300), args: [], kwargs: {}, worker: '🌱'.repeat(300), retries: 0, queue: 'q' };
    await backend.store({ ...record(id, 'SUCCESS', 1), traceback: 'a\0b', extended });
    expect(await backend.fetch(id)).toMatchObject({ result: 1, traceback: 'a\ufffdb' });
  });
}

/** Returns Python code that counts a chord part, as a Python worker does. */
const countedByPython = ({ groupId, taskId }: ChordPart): string => `
from celery.app.task import Context
app.backend.on_chord_part_return(Context(id='${taskId}', group='${groupId}'), 'SUCCESS', 0)`;

export function djangoChords(site: () => Site): void {
  test('a chord part that Python has counted is not counted again when it is redelivered to celeriac', async () => {
    const backend = await site().app().backend();
    const [first, second, third] = (await endedParts(backend, 3)) as [ChordPart, ChordPart, ChordPart];
    await Promise.all([backend.forget(second.taskId), backend.forget(third.taskId)]);
    await site().python(countedByPython(first));
    expect(await backend.chords.add({ ...first, isRedelivered: true }, 'again')).toBe('counted');
    const count = `from django_celery_results.models import ChordCounter
print(ChordCounter.objects.get(group_id='${first.groupId}').count)`;
    expect(await site().python(count)).toBe(2);
  });

  test("a chord's counter, which Python decrements, includes a part that runs again", async () => {
    const backend = await site().app().backend();
    const [first] = await endedParts(backend, 3);
    await backend.chords.add(first, 'first');
    const uncount = await backend.chords.reopen?.(first);
    await backend.forget(first.taskId);
    await uncount?.();
    await uncount?.();
    const count = `from django_celery_results.models import ChordCounter
print(ChordCounter.objects.get(group_id='${first.groupId}').count)`;
    expect(await site().python(count)).toBe(3);
  });

  test('a chord fails immediately when its lost part is marked as failed', async () => {
    const app = site().app();
    const [backend, bodyId] = [await app.backend(), randomUUID()];
    const [{ taskId, groupId }] = (await endedParts(backend, 2)) as [ChordPart, ChordPart];
    await backend.forget(taskId);
    await failLostPart(app.history.watchPorts(new AbortController().signal).operations, taskId, { groupId, bodyId });
    expect([await backend.chords.size(groupId), (await backend.fetch(bodyId)).status]).toEqual([null, 'FAILURE']);
  });

  test('a chord waits for its unfinished parts even if Python has counted one part twice', async () => {
    const backend = await site().app().backend();
    const [first, second, third] = (await endedParts(backend, 3)) as [ChordPart, ChordPart, ChordPart];
    await backend.forget(third.taskId);
    await site().python(countedByPython(first) + countedByPython(first));
    expect(await backend.chords.add(second, 'second')).toBe('counted');
    await backend.store(third);
    expect(await backend.chords.add(third, 'third')).toBe('complete');
  });
}

export function killedAtTheBody(site: () => Site, instants: readonly Instant[]): void {
  test.each(instants)(
    "a chord's body still runs if the worker is killed while sending it (%s in flight)",
    async (instant) => {
      const s = calling(site().app());
      const file = join(site().folder, randomUUID());
      const proxy = await Proxy.start(site().broker);
      const held = proxy.hold(instant, pushes('"node.mark"'));
      const result = await chord([s('node.echo', 1), s('node.echo', 2)], s('node.mark', file)).applyAsync();
      const victim = await site().startWorker({ broker: proxy.url, settings: LATE, awaitReady: false });
      await held;
      await victim.kill();
      await proxy.close();
      autoClose(await site().startWorker({ settings: LATE }));
      expect(await result.get({ timeout: 90 })).toEqual([1, 2]);
      if (instant === 'command') expect(readFileSync(file, 'utf8')).toBe('[1,2]\n');
    },
  );
}
