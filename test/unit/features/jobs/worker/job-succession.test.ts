import { expect, test } from '@jest/globals';
import type { Members } from '../../../../../src/features/jobs/store/access/members.ts';
import { mergeMeta, type JobMeta } from '../../../../../src/features/jobs/store/format/meta.ts';
import type { JobRecord, MessageRecord } from '../../../../../src/features/jobs/store/format/record.ts';
import { STANDARD_KEYS } from '../../../../../src/features/jobs/store/format/keys.ts';
import type { Successor } from '../../../../../src/features/jobs/store/access/action-scripts.ts';
import type { InspectedJob } from '../../../../../src/features/jobs/store/access/actions.ts';
import type { StoredJob } from '../../../../../src/features/jobs/store/access/store.ts';
import { JobSuccession, type JobSuccessionPorts } from '../../../../../src/features/jobs/worker/job-succession.ts';
import { keepingLogger } from '../../../../support/quiet-logger.ts';
import { makeRequest } from '../../../worker/requests.ts';

const NOTHING: StoredJob = { id: '', meta: null, record: null, isFlagged: false, further: null, problems: [] };

interface Known {
  readonly meta?: JobMeta;
  readonly record?: Partial<JobRecord>;
  readonly state?: string | Error;
  readonly result?: unknown;
  readonly message?: Partial<MessageRecord>;
}

/** Sets up a store with the given earlier jobs, and a log of the operations on them. */
function successionOf(known: Readonly<Record<string, Known>>, overrides: object = {}) {
  const done: string[] = [];
  const stored = (id: string): StoredJob => {
    const { meta = null, record = null } = known[id] ?? {};
    return { ...NOTHING, id, meta, record: record as JobRecord | null };
  };
  const store = {
    keys: STANDARD_KEYS,
    redis: { command: async (name: string) => (name === 'HMGET' ? [null, null] : null) },
    read: async (ids: readonly string[]) => ids.map(stored),
    readOne: async (id: string) => stored(id),
    setRecord: async () => undefined,
    transitions: { changeMeta: async () => undefined },
    message: async (id: string) => known[id]?.message ?? null,
    messageIfValid: async (id: string) => known[id]?.message ?? null,
    actions: {
      inspect: async (id: string) => {
        const { state = 'PENDING', result = null } = known[id] ?? {};
        return { stored: stored(id), task: state instanceof Error ? state : { status: state, result } };
      },
      requestPause: async (job: InspectedJob) => void done.push(`asked ${job.stored.id}`),
      resume: async ({ stored: { id, record } }: InspectedJob, _origin: unknown, successor: Successor) => {
        if (record?.resumedAs == null) done.push(`claimed ${id}`);
        return (record?.resumedAs ?? successor.id) === successor.id;
      },
    },
  };
  const members = (): Members => ({ liveInstances: async () => new Set(['alive']) }) as unknown as Members;
  const config = { celeriacScopeHeaders: ['tenant'], celeriacPassedHeaders: [] };
  const resetChain = async (chain: unknown) => {
    if (chain !== null) done.push('reset the chain');
  };
  const ports = {
    config,
    store,
    members,
    resetChain,
    logger: keepingLogger(),
    ...overrides,
  } as unknown as JobSuccessionPorts;
  return { succession: new JobSuccession(ports), done };
}

const HELD: Known = {
  meta: { user_id: 'ann' },
  record: { shelvedAt: 'then', startedAt: 'before' },
  state: 'PAUSED',
  message: {
    task: 't.t',
    args: [1, 2],
    kwargs: {},
    headers: {},
    callbacks: null,
    errbacks: null,
    chain: [{ task: 'after' }],
  },
};
const resuming = (kwargs: object = {}) =>
  makeRequest({ message: { id: 'next', kwargs: { resume_from: { at: 1 }, original_job_id: 'old', ...kwargs } } })
    .request;

test('a job that resumes a paused job inherits its arguments and the rest of its chain', async () => {
  const { succession, done } = successionOf({ old: HELD });
  const request = resuming();
  expect(await succession.of(request, NOTHING)).toEqual({ kind: 'starts', continues: ['old'] });
  expect(done).toEqual(['claimed old']);
  expect(request.args).toEqual([1, 2]);
  expect(request.body.embed.chain).toEqual([{ task: 'after' }]);
});

test.each([
  [{}, ['old'], 'a'],
  [{ tenant: 'a' }, ['old'], 'a'],
  [{ tenant: 'b' }, [], 'b'],
])('a message with the headers %j resumes a job only within its scope', async (headers, continues, tenant) => {
  const { succession } = successionOf({ old: { ...HELD, message: { ...HELD.message, headers: { tenant: 'a' } } } });
  const { request } = makeRequest({ message: { id: 'next', headers, kwargs: resuming().kwargs } });
  expect(await succession.of(request, NOTHING)).toEqual({ kind: 'starts', continues });
  expect(request.toTaskRequest().headers['tenant']).toBe(tenant);
});

test("a job cannot resume another user's job, even if its message claims to be from that user", async () => {
  const { succession, done } = successionOf({ old: HELD });
  const request = resuming({ _job_metadata: { user_id: 'ann' } });
  const own = { ...NOTHING, id: 'next', meta: { user_id: 'eve' } };
  expect(await succession.of(request, own)).toEqual({ kind: 'starts', continues: [] });
  expect(done).toEqual([]);
  expect(request.args).toEqual([]);
  // The header that celeriac's managers write does not allow it either.
  const forged = makeRequest({ message: { id: 'next', headers: { celeriac_resumes: ['old'] } } }).request;
  expect(await succession.of(forged, own)).toEqual({ kind: 'starts', continues: [] });
});

test.each<[string, Known, unknown, string[]]>([
  ['runs', { record: { instance: 'alive' }, state: 'PROGRESS' }, { kind: 'waits', forId: 'old' }, ['asked old']],
  [
    'runs, revoked',
    { record: { instance: 'alive' }, state: 'REVOKED' },
    { kind: 'waits', forId: 'old' },
    ['asked old'],
  ],
  ['has not been seen by any worker', { meta: {} }, { kind: 'waits', forId: 'old' }, ['asked old']],
  [
    'is revoked while a worker fills in its message',
    { meta: { paused: true }, record: { resumes: 'older' }, state: 'REVOKED' },
    { kind: 'waits', forId: 'old' },
    ['asked old'],
  ],
  [
    'was revoked on a Python worker',
    { meta: { paused: true }, state: 'REVOKED' },
    { kind: 'starts', continues: ['old'] },
    ['claimed old'],
  ],
  ['has succeeded', { state: 'SUCCESS', result: 7 }, { kind: 'ended', outcome: { status: 'SUCCESS', result: 7 } }, []],
  [
    'died with its worker',
    { record: { instance: 'dead' }, state: 'STARTED' },
    { kind: 'starts', continues: ['old'] },
    ['claimed old'],
  ],
  ['has failed before', { state: 'FAILURE', result: null }, { kind: 'starts', continues: [] }, ['claimed old']],
])(
  "the earlier job's state decides whether and how a resuming job starts: the earlier job %s",
  async (_what, old, expected, done) => {
    const tried = successionOf({ old });
    expect(await tried.succession.of(resuming(), NOTHING)).toMatchObject(expected as object);
    expect(tried.done).toEqual(done);
  },
);

test('resuming an already resumed job continues the job that the first resume created', async () => {
  const { succession, done } = successionOf({ old: { ...HELD, record: { resumedAs: 'second' } }, second: HELD });
  expect(await succession.of(resuming(), NOTHING)).toMatchObject({ kind: 'starts', continues: ['second'] });
  expect(done).toEqual(['claimed second']);
});

test.each<[string, Known, Known]>([
  ['worker', { record: { resumedAs: 'second', isResumeSent: true } }, { record: { resumes: 'old', startedAt: null } }],
  ['manager', { record: { resumedAs: 'second', isResumeSent: false } }, {}],
])('a second resume waits for the successor that a %s of 1.4.6 has only named', async (_by, old, second) => {
  const { succession } = successionOf({ old: { ...HELD, ...old }, second });
  expect(await succession.of(resuming(), NOTHING)).toEqual({ kind: 'waits', forId: 'second' });
});

test('a rerun of a resumed job is an independent job, although it has the same metadata', async () => {
  const metadata = { resumed_from: 'old', resumed_at: '2026-01-02T03:04:05.678901' };
  const known = {
    old: { ...HELD, record: { resumedAs: 'second' }, state: 'SUCCESS' },
    second: { meta: mergeMeta({ metadata }, null), state: 'SUCCESS' },
  };
  const again = (kwargs: Record<string, unknown>, resumedAt = metadata.resumed_at) =>
    makeRequest({ message: { id: 'next', headers: { metadata: { ...metadata, resumed_at: resumedAt } }, kwargs } })
      .request;
  const { succession } = successionOf(known);
  expect(await succession.of(again({}), NOTHING)).toEqual({ kind: 'starts', continues: [] });
  // A second resume, unlike a rerun, has a checkpoint or a different timestamp.
  expect(await succession.of(again({ resume_from: { at: 1 } }), NOTHING)).toMatchObject({ kind: 'ended' });
  expect(await succession.of(again({}, '2026-01-02T03:04:06'), NOTHING)).toMatchObject({ kind: 'ended' });
});

test('a resuming job that is redelivered after its worker died still continues the paused job and its chain', async () => {
  const { succession, done } = successionOf({ old: { ...HELD, record: { resumedAs: 'next' } } });
  const request = resuming();
  expect(await succession.of(request, NOTHING)).toEqual({ kind: 'starts', continues: ['old'] });
  expect(done).toEqual([]);
  expect(request.body.embed.chain).toEqual([{ task: 'after' }]);
});

test('a job that has already started does not resume the paused job in its original_job_id', async () => {
  const { succession, done } = successionOf({ old: HELD });
  const { request } = makeRequest({ message: { id: 'next', kwargs: { original_job_id: 'old' } } });
  const started = { ...NOTHING, record: { startedAt: 'before' } as JobRecord };
  expect(await succession.of(request, started)).toEqual({ kind: 'starts', continues: [] });
  expect(done).toEqual([]);
  expect(await succession.of(request, NOTHING)).toEqual({ kind: 'starts', continues: ['old'] });
});

const FAILED: Known = {
  ...HELD,
  record: { startedAt: 'before' },
  state: 'FAILURE',
  message: { ...HELD.message, errbacks: [{ task: 'alarm' }], chord: { task: 'body' } },
};

test('the chain of a failed job is reset only until the new job has started, because it may then fail by itself', async () => {
  const { succession, done } = successionOf({ old: FAILED });
  const request = resuming();
  await succession.of(request, NOTHING);
  expect(request.body.embed).toMatchObject({ chain: [{ task: 'after' }], errbacks: [{ task: 'alarm' }], chord: null });
  await succession.of(request, { ...NOTHING, record: { startedAt: 'then' } as JobRecord });
  expect(done).toEqual(['claimed old', 'reset the chain']);
});

test('a resumed job starts with a warning if its chain cannot be reset', async () => {
  const lines: string[] = [];
  const failing = { resetChain: () => Promise.reject(new Error('refused')), logger: keepingLogger(lines) };
  const request = resuming();
  expect(await successionOf({ old: FAILED }, failing).succession.of(request, NOTHING)).toMatchObject({
    kind: 'starts',
  });
  expect(lines).toContain(`WARNING Job ${request.id}: the later tasks of its chain may show as failed until they run`);
});

test('a paused job is resumed even if its stored result cannot be decoded', async () => {
  const { succession } = successionOf({ old: { ...HELD, meta: { status: 'paused' }, state: new Error('corrupt') } });
  expect(await succession.of(resuming(), NOTHING)).toEqual({ kind: 'starts', continues: ['old'] });
});

test('a job that copies the failure of the job that it waited for keeps the chain, but calls no errback again', async () => {
  const { succession, done } = successionOf({ old: FAILED });
  const request = resuming();
  const waited = { ...NOTHING, record: { waitsSinceMs: 1 } as JobRecord };
  expect(await succession.of(request, waited)).toMatchObject({ kind: 'ended' });
  expect(request.body.embed).toMatchObject({ chain: [{ task: 'after' }], errbacks: null });
  expect(done).toEqual(['claimed old']);
});
