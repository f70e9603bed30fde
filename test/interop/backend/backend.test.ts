import { beforeAll, beforeEach, expect, test } from '@jest/globals';
import { MetaCodec } from '../../../src/backend/meta-codec.ts';
import type { RedisBackend } from '../../../src/backend/redis/redis-backend.ts';
import { shouldStore } from '../../../src/backend/should-store.ts';
import { resultCompressor } from '../../../src/protocol/compression/result-compression.ts';
import type { ResultRecord } from '../../../src/protocol/result-meta.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testBackend, testConnection, until } from '../../integration/backend/harness.ts';
import { useRedis } from '../../support/fixture.ts';
import { findPython } from '../../support/processes.ts';
import { describeNeeding } from '../../support/python-packages.ts';
import { Peer } from './peer.ts';

const python = findPython() as string;

const server = useRedis();

interface Seen {
  state: string;
  ready: boolean;
  failed: boolean;
  is_exception: boolean;
  repr: string;
  type: string;
  traceback: string | null;
  children: string;
  date_done: string | null;
  name: string | null;
  worker: string | null;
}

const key = (id: string): string => `celery-task-meta-${id}`;
const record = (taskId: string, state: string, result: unknown = null): ResultRecord => ({ taskId, state, result });
const wire = (exc_type: string, exc_message: unknown[], exc_module: string | null): object => ({
  exc_type,
  exc_message,
  exc_module,
});

for (const [serializer, needed] of [['json'], ['yaml', 'PyYAML'], ['msgpack', 'msgpack']] as const) {
  describeNeeding(needed, `a backend shared with Celery, with result_serializer ${serializer}`, () => {
    let url: string;
    let peer: Peer;
    let redis: RedisPort;
    let backend: RedisBackend;

    beforeAll(async () => {
      url = server.freshDb();
      peer = await Peer.start(python, url, serializer);
    });
    beforeEach(() => {
      redis = testConnection(url);
      backend = testBackend(url, { meta: { serializer, extended: true } }).backend;
    });

    const read = (task_id: string): Promise<Seen> => peer.ask<Seen>('read', { task_id });

    test.each<[string, unknown, Partial<Seen>]>([
      [
        'STARTED',
        { hostname: 'w@h', pid: 7 },
        { ready: false, repr: "{'hostname': 'w@h', 'pid': 7}", date_done: null },
      ],
      ['PROGRESS', { done: 1 }, { ready: false, repr: "{'done': 1}", date_done: null }],
      ['SUCCESS', ['a', 1, null, { k: true }], { ready: true, repr: "['a', 1, None, {'k': True}]", children: '[]' }],
      ['RETRY', wire('KeyError', ['k'], 'builtins'), { ready: false, is_exception: true, repr: "KeyError('k')" }],
      ['RETRY', null, { ready: false, is_exception: false, repr: 'None' }],
      ['FAILURE', wire('ValueError', ['bad', 1], 'builtins'), { failed: true, repr: "ValueError('bad', 1)" }],
      [
        'FAILURE',
        wire('HttpError', ['404'], 'celeriac.errors'),
        { type: 'celery.exceptions.HttpError', repr: "HttpError('404')" },
      ],
      ['FAILURE', wire('NoModule', [], null), { type: 'celery.backends.base.NoModule', repr: 'NoModule()' }],
      [
        'REVOKED',
        wire('TaskRevokedError', ['terminated'], 'celery.exceptions'),
        { ready: true, repr: "TaskRevokedError('terminated')" },
      ],
    ])("Celery's AsyncResult reads celeriac's %s state with result %j", async (state, result, expected) => {
      const id = `ours-${state}-${JSON.stringify(result).length}`;
      await backend.store({ ...record(id, state, result), traceback: state === 'FAILURE' ? 'Traceback: ours' : null });
      const seen = await read(id);
      expect(seen).toMatchObject({ state, ...expected });
      expect(seen.traceback).toBe(state === 'FAILURE' ? 'Traceback: ours' : null);
      if (seen.ready) expect(Math.abs(Date.parse(seen.date_done ?? '') - Date.now())).toBeLessThan(60_000);
    });

    test('an unknown task is PENDING in both Celery and celeriac', async () => {
      expect((await read('nobody')).state).toBe('PENDING');
      expect((await backend.fetch('nobody')).status).toBe('PENDING');
    });

    const REQUEST = {
      group: 'g-1',
      parent_id: 'p-1',
      task: 't.add',
      args: [1, 2],
      kwargs: { z: 3 },
      hostname: 'w@host',
      retries: 2,
      delivery_info: { routing_key: 'q2' },
      stamps: { tag: ['a'] },
      stamped_headers: ['tag'],
      children: [],
    };
    test.each<[string, Record<string, unknown>]>([
      ['SUCCESS', { result: { text: 'naïve ☃ 😀', list: [1, 2.5, -7, null, true], nested: { a: {} } } }],
      ['SUCCESS', { result: 'status: SUCCESS', request: {} }],
      ['SUCCESS', { result: 3, request: REQUEST }],
      ['STARTED', { result: { pid: 7, hostname: 'w@h' } }],
      ['PROGRESS', { result: { done: 1 }, request: { children: [] } }],
      ['RETRY', { exc: { type: 'KeyError', args: ['k'] }, traceback: 'Traceback ...\n' }],
      [
        'FAILURE',
        { exc: { type: 'ValueError', args: ['bad', 1, { k: [] }] }, traceback: 'Traceback\n  "x"\n', request: REQUEST },
      ],
      ['FAILURE', { exc: { type: 'CustomError', args: [] }, request: {} }],
      ['REVOKED', { exc: { type: 'ValueError', args: ['revoked'] }, request: {} }],
    ])("celeriac reads Celery's %s state with %j, and encodes it identically", async (state, given) => {
      const id = `theirs-${state}-${JSON.stringify(given).length}`;
      await peer.ask('store', { task_id: id, state, ...given });
      const meta = await backend.fetch(id);
      expect(meta).toMatchObject({ taskId: id, status: state });
      if ('result' in given) expect(meta.result).toEqual(given['result']);
      else expect(meta.result).toMatchObject({ exc_type: (given['exc'] as { type: string }).type });
      if (given['request'] === REQUEST) {
        expect(meta).toMatchObject({
          groupId: 'g-1',
          parentId: 'p-1',
          extra: { name: 't.add', worker: 'w@host', tag: ['a'] },
        });
      }

      const { extra } = meta;
      const again: ResultRecord = {
        taskId: id,
        state: meta.status,
        result: meta.result,
        traceback: meta.traceback,
        children: meta.children,
        dateDone: meta.dateDone,
        groupId: meta.groupId,
        parentId: meta.parentId,
        ...('name' in extra
          ? {
              extended: {
                name: extra['name'] as string | null,
                args: extra['args'],
                kwargs: extra['kwargs'],
                worker: extra['worker'] as string | null,
                retries: extra['retries'] as number | null,
                queue: extra['queue'] as string | null,
                ...('tag' in extra ? { stampedHeaders: ['tag'], stamps: { tag: extra['tag'] } } : {}),
              },
            }
          : {}),
      };
      const codec = new MetaCodec({ serializer, extended: true });
      const bytes = (await redis.commandBuffers('GET', key(id))) as Buffer;
      // YAML has several encodings of multiline text, so compare the decoded values.
      if (serializer === 'yaml') expect(await codec.decode(Buffer.from(codec.encode(again)))).toEqual(meta);
      else expect(Buffer.from(codec.encode(again)).toString('latin1')).toBe(bytes.toString('latin1'));
    });

    test("Celery and celeriac overwrite each other's FAILURE, but never a SUCCESS", async () => {
      await backend.store(record('s1', 'SUCCESS', 'ours'));
      await peer.ask('store', { task_id: 's1', state: 'FAILURE', exc: { type: 'ValueError', args: [] } });
      expect(await backend.fetch('s1')).toMatchObject({ status: 'SUCCESS', result: 'ours' });
      await peer.ask('store', { task_id: 's2', state: 'SUCCESS', result: 'theirs' });
      await backend.store(record('s2', 'FAILURE', wire('ValueError', [], 'builtins')));
      expect(await backend.fetch('s2')).toMatchObject({ status: 'SUCCESS', result: 'theirs' });

      await backend.store(record('f1', 'FAILURE', wire('ValueError', [], 'builtins')));
      await peer.ask('store', { task_id: 'f1', state: 'SUCCESS', result: 1 });
      expect((await read('f1')).state).toBe('SUCCESS');
      await peer.ask('store', { task_id: 'f2', state: 'FAILURE', exc: { type: 'ValueError', args: [] } });
      await backend.store(record('f2', 'SUCCESS', 1));
      expect((await read('f2')).state).toBe('SUCCESS');
    });

    test('a result stored by Celery wakes a waiting celeriac client, and vice versa', async () => {
      const theirs = peer.ask('get', { task_id: 'w1' });
      await until(
        async () => String(await redis.command('PUBSUB', 'CHANNELS')).includes(key('w1')),
        'Python subscribes',
      );
      await backend.store(record('w1', 'STARTED', {}));
      await backend.store(record('w1', 'SUCCESS', 'woken'));
      expect(await theirs).toEqual({ value: 'woken' });

      const ours = backend.wait('w2', { timeoutMs: 60_000 });
      await until(async () => String(await redis.command('PUBSUB', 'CHANNELS')).includes(key('w2')), 'we subscribe');
      await peer.ask('store', { task_id: 'w2', state: 'SUCCESS', result: [1] });
      expect(await ours).toMatchObject({ result: [1] });

      await backend.store(record('w3', 'FAILURE', wire('ValueError', ['bad'], 'builtins')));
      expect(await peer.ask('get', { task_id: 'w3' })).toEqual({ raised: "ValueError('bad')", type: 'ValueError' });
    });

    test('Celery and celeriac both store a custom state for a task that ignores results', async () => {
      await peer.ask('update_state_ignored', { task_id: 'i1' });
      expect(await backend.fetch('i1')).toMatchObject({ status: 'PROGRESS', result: { done: 1 } });
      expect(shouldStore('PROGRESS', { ignoreResult: true, storeErrorsEvenIfIgnored: false })).toBe(true);
    });
  });
}

describeNeeding('Celery 5.7', 'a backend shared with Celery 5.7 with result_compression', () => {
  // bzip2 and lzma are read, not written.
  test.each(['gzip', 'bzip2', 'lzma'])(
    "with %s, Celery and celeriac read each other's results and chord header results, and never overwrite a SUCCESS",
    async (name) => {
      const url = server.freshDb();
      const peer = await Peer.start(python, url, 'json', name);
      const compress = await resultCompressor('gzip');
      const { backend } = testBackend(url, { meta: { compress } });
      const redis = testConnection(url);

      await peer.ask('store', { task_id: 'theirs', state: 'SUCCESS', result: ['a'] });
      expect(((await redis.commandBuffers('GET', key('theirs'))) as Buffer)[0]).toBe(0);
      await backend.store(record('theirs', 'REVOKED', wire('TaskRevokedError', [], 'celery.exceptions')));
      expect(await backend.fetch('theirs')).toMatchObject({ status: 'SUCCESS', result: ['a'] });

      await backend.store(record('ours', 'SUCCESS', ['b']));
      await peer.ask('store', { task_id: 'ours', state: 'FAILURE', exc: { type: 'ValueError', args: [] } });
      expect(await peer.ask('read', { task_id: 'ours' })).toMatchObject({ state: 'SUCCESS', repr: "['b']" });

      await peer.ask('add_part', { group_id: 'g', task_id: 'a', index: 0, result: 'theirs' });
      await backend.chords.add({ groupId: 'g', groupIndex: 1, taskId: 'b', state: 'SUCCESS', result: 'ours' }, 'token');
      expect((await backend.chords.read('g')).map(({ result }) => result)).toEqual(['theirs', 'ours']);
      expect(await peer.ask('parts', { group_id: 'g' })).toEqual([
        [1, 'a', 'SUCCESS', 'theirs'],
        [1, 'b', 'SUCCESS', 'ours'],
      ]);
    },
  );
});
