/**
 * Feeds thousands of corrupted recordings of real Celery messages to a live worker. The worker must keep running and leak no
 * holds, and Python must be able to restore the messages of a killed worker. Every message must be accounted for: it
 * ran, has a stored result, waits for its ETA, or is in the quarantine with its bytes intact.
 */
import { beforeAll, expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac } from '../../../src/index.ts';
import { decodeEnvelope } from '../../../src/protocol/envelope.ts';
import { normalizeHeaders } from '../../../src/protocol/redelivery.ts';
import { isTaskMessage } from '../../../src/protocol/task-message.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { readRecording, type EnvelopeCase, type Scenario } from '../../golden/recordings.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { mutate, type Recording } from '../../support/mutations.ts';
import { python, startWorker, type RunningWorker } from '../../support/processes.ts';
import { seededRandom } from '../../support/random.ts';
import { isReleaseRun } from '../../support/release-run.ts';
import { until } from '../../support/until.ts';

/**
 * A fixed seed makes the mutations repeatable, so a new failure is caused by a code change. Use another seed to search
 * further.
 */
const SEED = Number(process.env['CELERIAC_TEST_SEED'] ?? 452_858);
/** Four batches take each way to the worker. */
const MESSAGES = Number(process.env['CELERIAC_TEST_FUZZ'] ?? (isReleaseRun ? 20_000 : 8000));
const BATCH = 2000;
const STEPS = ['', '\x06\x163', '\x06\x166', '\x06\x169'];
/** The queue of the worker that gets killed. The surviving worker does not consume it. */
const VICTIMS_QUEUE = 'victim';

/** Log messages that no input may cause. */
const TROUBLE =
  /Unexpected failure|Receiving a message|Cannot take|Lease lost|[Uu]nhandled|INTERNAL ERROR|is not a function|of undefined|of null/;

function troubles(output: string): string[] {
  const lines = output.split('\n');
  return lines.flatMap((line, i) =>
    TROUBLE.test(line)
      ? [
          lines
            .slice(i, i + 12)
            .join('\n')
            .slice(0, 3000),
        ]
      : [],
  );
}

const settings = {
  // Route the follow-up tasks of chains and chords to a queue that no worker consumes.
  task_routes: { '*': { queue: 'follow-ups' } },
  accept_content: ['json', 'msgpack', 'yaml'],
  celeriac_max_message_bytes: 2_000_000,
  celeriac_quarantine_max_length: 1_000_000,
  // No lease expires by itself, even if a worker stalls. The test expires the leases of killed workers.
  celeriac_lease_seconds: 3600,
  celeriac_recovery_interval: 0.5,
};

const recordings = readRecordings();
const taskNames = [...new Set(recordings.map(({ envelope }) => nameOf(envelope)))].filter(
  (name) => name !== 'other.task',
);
const random = seededRandom(SEED);

const server = useRedis();
let url: string;
let redis: RedisPort;
let client: Celeriac;
let ledger: string;
let live: RunningWorker;

beforeAll(async () => {
  url = server.freshDb();
  redis = testPort(url);
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  ledger = join(tempFolder(), 'ledger');
  live = await start(['-c', '50'], ledger);
});

function start(args: string[], file: string, more: NodeJS.ProcessEnv = {}): Promise<RunningWorker> {
  const app = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'fuzz.mjs');
  const env = { FUZZ_TASKS: JSON.stringify(taskNames), FUZZ_LEDGER: file, ...more };
  return startWorker({ broker: url }, { app, args, settings, env });
}

test(`${MESSAGES} corrupted messages (CELERIAC_TEST_SEED=${SEED}) break neither celeriac nor Python, and none is lost`, async () => {
  process.stdout.write(`fuzz: CELERIAC_TEST_SEED=${SEED}\n`);
  for (let sent = 0, batch = 0; sent < MESSAGES; sent += BATCH, batch += 1) {
    const messages = Array.from({ length: BATCH }, () => mutate(recordings, random));
    // Duplicate some messages, as a publish to two queues or a producer's retry would.
    for (let i = 0; i < BATCH / 50; i += 1) messages[random.below(BATCH)] = messages[random.below(BATCH)] as Buffer;
    const before = look();
    const restored = batch % 2 === 0 ? undefined : await throughAVictim(messages, batch % 4 === 1);
    if (restored === undefined) await push('celery', messages);
    await until(
      `batch ${batch} has left Redis`,
      async () => {
        if (live.child.exitCode !== null) throw new Error(`the worker ended:\n${live.output().slice(-5000)}`);
        return isDrained();
      },
      120_000,
    ).catch(async (error: unknown) => {
      throw new Error(`${String(error)}\n${await leftover()}\n${live.output().slice(-3000)}`);
    });
    // This comes first, because an acknowledged task may not have run yet, and a refused one may not be logged yet.
    const good = await client.sendTask('fuzz.good', { args: [batch] });
    expect(await good.get({ timeout: 60 })).toEqual([batch, null, 0]);
    await account(batch, messages, before, restored);
  }
  expect(troubles(live.output())).toEqual([]);
  expect(await live.stop()).toBe(0);
  // The worker leaves no permanent keys. The killed worker's parked set remains because its queue has no consumer.
  const own = (await redis.command('KEYS', 'celeriac:*')) as string[];
  const lifetimes = (await redis.pipeline(own.map((key) => ['TTL', key]))) as number[];
  const lasting = own.filter((key, i) => lifetimes[i] === -1 && key !== `celeriac:parked:${VICTIMS_QUEUE}`);
  expect(lasting).toEqual(['celeriac:quarantine']);
}, 900_000);

interface Counts {
  /** Messages that ran, by their delivery tag as JSON text. */
  readonly ran: readonly string[];
  readonly revoked: number;
  readonly refused: number;
  /**
   * Tasks that reached the hard time limit in their headers. This only happens on the worker whose tasks never finish.
   */
  readonly overdue: number;
}

/** Counts the outcomes that a worker has recorded so far, by default the surviving one. */
function look(file = ledger, output = live.output()): Counts {
  const count = (pattern: RegExp): number => output.match(pattern)?.length ?? 0;
  return {
    ran: readFileSync(file, 'utf8').split('\n').slice(0, -1),
    revoked: count(/^\[[^\]]*INFO\/[^\]]*\] Discarding revoked task/gm),
    overdue: count(/^\[[^\]]*ERROR\/[^\]]*\] Hard time limit/gm),
    refused: count(
      /^\[[^\]]*(WARNING|ERROR|CRITICAL)\/[^\]]*\] (Received (unregistered|invalid|and deleted unknown)|Can't decode|Entry .* of a dead worker)/gm,
    ),
  };
}

/**
 * Sends the batch to a worker whose tasks never finish, so that it holds all valid messages, and kills it at a random
 * time or after it has fetched everything. Python then restores the messages for the surviving worker. Returns the
 * killed worker's counts.
 */
async function throughAVictim(messages: readonly Buffer[], isTakenWhole: boolean): Promise<Counts> {
  const file = `${ledger}.victim`;
  const living = (await redis.command('ZRANGE', 'celeriac:members', 0, -1)) as string[];
  const victim = await start(['-c', '5000', '-Q', VICTIMS_QUEUE], file, { FUZZ_HOLD: '1' });
  const quarantined = (await redis.command('XLEN', 'celeriac:quarantine')) as number;
  await push(VICTIMS_QUEUE, messages);
  let last = '';
  const hasTakenAll = async (): Promise<boolean> => {
    const held = (await redis.command('HLEN', 'unacked')) as number;
    const kept = ((await redis.command('XLEN', 'celeriac:quarantine')) as number) - quarantined;
    const { revoked, refused, overdue } = look(file, victim.output());
    last = JSON.stringify({ held, kept, revoked, refused, overdue });
    return refused === kept && held + kept + revoked + overdue === messages.length;
  };
  if (isTakenWhole) {
    await until('the victim has taken everything', hasTakenAll, 120_000).catch((error: unknown) => {
      throw new Error(`${String(error)}\n${last}\n${victim.output().slice(-3000)}`);
    });
  }
  if (!isTakenWhole) await new Promise((resolve) => setTimeout(resolve, random.below(700)));
  await victim.kill();
  expect(troubles(victim.output())).toEqual([]);
  const report = (await python({ broker: url }, 'import runpy\nrunpy.run_module("restore")')) as Record<
    string,
    unknown
  >;
  expect(report).toMatchObject({ error: null, log: '', left: 0 });
  if (isTakenWhole) expect(report['entries']).toBeGreaterThan(messages.length / 5);
  // The live worker requeues the dead one's inboxes and hidden holds as soon as its lease has expired.
  const [dead] = ((await redis.command('ZRANGE', 'celeriac:members', 0, -1)) as string[]).filter(
    (member) => !living.includes(member),
  );
  for (const leases of ['celeriac:members', `celeriac:consumers:${VICTIMS_QUEUE}`])
    if (dead !== undefined) await redis.command('ZADD', leases, 'XX', 1, dead);
  await until('the victim is recovered', async () => {
    return ((await redis.command('ZCARD', 'celeriac:members')) as number) === 1;
  });
  for (const step of STEPS) await redis.command('COPY', `${VICTIMS_QUEUE}${step}`, `celery${step}`, 'REPLACE');
  await redis.command('DEL', ...STEPS.map((step) => `${VICTIMS_QUEUE}${step}`));
  return look(file, victim.output());
}

async function push(queue: string, messages: readonly Buffer[]): Promise<void> {
  for (let i = 0; i < messages.length; i += 100) await redis.command('LPUSH', queue, ...messages.slice(i, i + 100));
}

/** Returns true if no message is queued or held. Messages parked for their ETA stay in `unacked`. */
async function isDrained(): Promise<boolean> {
  const [lists, aside, held, inboxes, unacked, index, parked] = (await redis.pipeline([
    ['EXISTS', ...STEPS.map((step) => `celery${step}`)],
    ...['aside', 'held', 'inbox'].map((kind) => ['KEYS', `celeriac:${kind}:*`] as const),
    ['HLEN', 'unacked'],
    ['ZCARD', 'unacked_index'],
    ['ZCARD', 'celeriac:parked:celery'],
  ])) as [number, string[], string[], string[], number, number, number];
  const own = [...aside, ...held, ...inboxes];
  return lists === 0 && own.length === 0 && unacked === parked && index === parked;
}

/** Returns debugging data for a failure: the keys, and the entries that are held but not parked. */
async function leftover(): Promise<string> {
  const keys = ((await redis.command('KEYS', '*')) as string[]).filter((key) => !key.startsWith('celery-task-meta'));
  const index = (await redis.command('ZRANGE', 'unacked_index', 0, -1)) as string[];
  const parked = new Set((await redis.command('ZRANGE', 'celeriac:parked:celery', 0, -1)) as string[]);
  const held = index.filter((field) => !parked.has(field)).slice(0, 3);
  const entries = held.length === 0 ? [] : ((await redis.command('HMGET', 'unacked', ...held)) as (string | null)[]);
  return `keys: ${keys.join(' ')}\nheld: ${held.map((field, i) => `${JSON.stringify(field)} ${String(entries[i]).slice(0, 3000)}`).join('\n')}`;
}

/** Checks that every message is accounted for exactly once. */
async function account(
  batch: number,
  messages: readonly Buffer[],
  before: Counts,
  victim: Counts | undefined,
): Promise<void> {
  const stream = (await redis.commandBuffers('XRANGE', 'celeriac:quarantine', '-', '+')) as [Buffer, Buffer[]][];
  const quarantined = stream.map(([, fields]) => fieldsOf(fields));
  await redis.command('XTRIM', 'celeriac:quarantine', 'MAXLEN', 0);
  const parked = (await redis.command('ZRANGE', 'celeriac:parked:celery', 0, -1)) as string[];
  if (parked.length > 0) {
    await redis.command('DEL', 'celeriac:parked:celery', 'unacked', 'unacked_index');
  }
  const after = look();
  const ran = after.ran.slice(before.ran.length);
  const revoked = after.revoked - before.revoked + (victim?.revoked ?? 0);
  const summary = { batch, quarantined: quarantined.length, ran: ran.length, revoked, parked: parked.length };
  process.stdout.write(`fuzz: ${JSON.stringify(summary)}\n`);
  // Python serializes restored messages again, so only the counts can be compared in that case.
  if (victim === undefined) {
    expect({ ...summary, sum: quarantined.length + ran.length + revoked + parked.length }).toEqual({
      ...summary,
      sum: messages.length,
    });
    const sent = new Map<string, number>();
    for (const message of messages) {
      for (const form of formsOf(message)) sent.set(form, (sent.get(form) ?? 0) + 1);
    }
    const unknown = quarantined.filter(({ message }) => {
      const form = message.toString('latin1');
      const count = sent.get(form) ?? 0;
      sent.set(form, count - 1);
      return count === 0;
    });
    expect(unknown.map(({ message, reason }) => `${reason}: ${message.toString().slice(0, 500)}`)).toEqual([]);
  } else {
    // A kill can cause duplicates, but never losses.
    const sum = quarantined.length + ran.length + revoked + victim.overdue + parked.length;
    expect(sum).toBeGreaterThanOrEqual(messages.length);
  }
  await expectAnswers(quarantined);
  const refused = after.refused - before.refused + (victim?.refused ?? 0);
  // Each rejection is logged once, or twice if a worker was killed before it could quarantine the message.
  if (victim === undefined) expect({ ...summary, refused }).toEqual({ ...summary, refused: quarantined.length });
  else expect(refused).toBeGreaterThanOrEqual(quarantined.length);
  expect(quarantined.filter(({ reason }) => reason === '')).toEqual([]);
}

/** Checks that a failure is stored for each unregistered task. */
async function expectAnswers(quarantined: readonly { message: Buffer; reason: string }[]): Promise<void> {
  for (const { message, reason } of quarantined) {
    if (!reason.includes('not registered') || reason.includes('no id to store a result under')) continue;
    const envelope = decodeEnvelope(message.toString());
    // Protocol 1 has the id in the body, regardless of the headers.
    const id = isTaskMessage(envelope) ? String(envelope.headers['id']) : '';
    if (/^[0-9a-f-]{36}$/.test(id)) expect([reason, await client.asyncResult(id).state()]).toEqual([reason, 'FAILURE']);
  }
}

/** Returns the bytes as sent, and as stored in `unacked`, where missing `headers` are added. */
function formsOf(message: Buffer): string[] {
  const bytes = message.toString('latin1');
  try {
    const held = normalizeHeaders(bytes);
    return held === bytes ? [bytes] : [bytes, held];
  } catch {
    return [bytes];
  }
}

function fieldsOf(pairs: readonly Buffer[]): { message: Buffer; reason: string } {
  const fields = new Map(pairs.flatMap((name, i) => (i % 2 === 0 ? [[name.toString(), pairs[i + 1] as Buffer]] : [])));
  return { message: fields.get('message') ?? Buffer.alloc(0), reason: fields.get('reason')?.toString() ?? '' };
}

function nameOf(envelope: Recording['envelope']): string {
  const name = (envelope['headers'] as Record<string, unknown>)['task'];
  return typeof name === 'string' ? name : 't.add';
}

function readRecordings(): Recording[] {
  const envelopes = readRecording<EnvelopeCase>('envelopes').flatMap(({ keys }) =>
    keys.flatMap((key) => (key.entries ?? []).map(({ raw }) => fromRaw(raw))),
  );
  const scenarios = [...readRecording<Scenario>('scenarios'), ...readRecording<Scenario>('scenario-variants')].flatMap(
    ({ steps }) =>
      steps.flatMap(({ cmd, envelope_without_body: envelope, body_decoded: body }) =>
        cmd === 'LPUSH' && envelope !== undefined && body !== undefined ? [{ envelope, body } as Recording] : [],
      ),
  );
  return [...envelopes, ...scenarios];
}

function fromRaw(raw: string): Recording {
  const { body, ...envelope } = JSON.parse(raw) as Recording['envelope'] & { body: string };
  try {
    return { envelope, encoded: body, body: JSON.parse(Buffer.from(body, 'base64').toString()) as Recording['body'] };
  } catch {
    return { envelope, encoded: body, body: [[1, 2], {}, {}] };
  }
}
