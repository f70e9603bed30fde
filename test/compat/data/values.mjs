#!/usr/bin/env node
/**
 * Checks the data that format 17 added: the types of values in steps and lists, omitted arguments, the serializer of a job,
 * held and next steps, the items that have left a list, the entry of a periodic task, and the mark of a discarded dead letter.
 *
 *   node values.mjs <built checkout>                      opens each values.rdb beside this file
 *   node values.mjs <built checkout> --make <folder>      makes one, for make.mjs
 */
import { item, makeOrCheck, openProgram, reach, saveDump } from '../lib/dumps.mjs';
import { openRedis } from '../lib/resp.mjs';

// While the dump is made, the queue `later` has no worker, `branching` is paused, and the other jobs fail.
const PROGRAM = `
import { setTimeout as sleep } from 'node:timers/promises';
import { Celeriac, JobManager } from 'celeriac';
export const app = new Celeriac('shop', { acceptContent: ['json', 'pickle'], celeriacFailedMaxAge: 20 * 365 * 86400 });
export const manager = new JobManager(app);
const isMaking = process.env.COMPAT_MAKING !== undefined;
const era = isMaking ? 'old' : 'new';
const interrupt = () => {
  if (isMaking) throw new Error('interrupted');
};

app.job('typed', async (task) => {
  const { map, set, big, url, at, error } = await task.step('read', () => ({
    map: new Map([[1n, era]]),
    set: new Set([era]),
    big: 2n ** 70n,
    url: new URL('https://example.com/' + era),
    at: Temporal.PlainDate.from('2026-01-02'),
    error: new RangeError(era),
  }));
  interrupt();
  return [map.get(1n), set.has('old'), String(big + 1n), url.pathname, at.dayOfWeek, error instanceof RangeError];
});

app.job('collected', async (task) => {
  const each = (row) => (row === 1 && interrupt(), new Set([era]));
  const { results } = await task.each('rows', [0, 1], each, { collect: true, every: 1 });
  return results.map((set) => set.has('old'));
});

app.job('cursor', async (task) => {
  const seen = [];
  async function* read(last) {
    seen.push(typeof last, String(last));
    for (let id = last + 1n; id <= 3n; id += 1n) yield id;
  }
  await task.each('rows', { start: 0n, read, cursorOf: (id) => id }, (id) => id === 3n && interrupt(), { every: 1 });
  return seen;
});

// The retry's list lacks the finished item 0, and the resume's lacks item 1 too.
app.job('shrinking', { autoretryFor: [RangeError], defaultRetryDelay: 0 }, async (task) => {
  const first = isMaking ? task.request.retries : 2;
  const rows = [{ id: 0 }, { id: 1 }, { id: 2 }].slice(first);
  function each({ id }) {
    if (id > first) throw first === 0 ? new RangeError('again') : new Error('interrupted');
  }
  return (await task.each('rows', rows, each, { every: 1 })).processed;
});

export const pickled = app.job('pickled', (task, set) => (interrupt(), set instanceof Set && [...set]));

// The step of item 1 runs in the async context of item 0, which is then saved.
app.job('held', async (task) => {
  const [queued, charged] = [Promise.withResolvers(), Promise.withResolvers()];
  const each = async (row) => {
    if (row === 0) return charged.resolve(await (await queued.promise)());
    const charge = () => task.step('charge', () => era);
    if (!isMaking) return charge();
    queued.resolve(charge);
    await charged.promise;
    while (!(await app.broker.command('EXISTS', 'go'))) await sleep(20);
    interrupt();
  };
  return (await task.each('rows', [0, 1], each, { collect: true, concurrency: 2, every: 1 })).results[1];
});

// The pause keeps \`refund\` from starting. The replay does not know the error's class, and would start \`ship\`.
app.job('branching', async (task) => {
  class Declined extends Error {}
  const error = await task.step('charge', () => Promise.reject(new Declined('declined'))).catch((caught) => caught);
  await task.step('log', () => 'logged');
  while (isMaking && !(await app.broker.command('EXISTS', 'paused'))) await sleep(20);
  return task.step(error instanceof Declined ? 'refund' : 'ship', () => 'done');
});

export const limited = app.task('limited', (name, limit = 10, after) => [name, limit, after === undefined]);
app.task('broken', { deadLetterQueue: 'failures' }, interrupt);
`;
const FAILED = ['typed', 'collected', 'cursor', 'shrinking', 'held'];

await makeOrCheck('values.rdb', make, check);

async function make(server, file) {
  const program = await openProgram(PROGRAM, server, 'celery', { COMPAT_MAKING: '1' });
  const { app, manager, worker } = program;
  const [broker, results] = [await openRedis(server.port, 0), await openRedis(server.port, 1)];
  const is = (id, status) => reach(`${id} is ${status}`, async () => (await manager.getJob(id)).status === status);
  const has = (id, prefix) =>
    reach(`${id} has ${prefix}`, async () =>
      (await results.call('HKEYS', `celeriac:job-results:${id}`)).some((field) => field.includes(prefix)),
    );

  for (const name of [...FAILED, 'branching']) await manager.createJob(name, { jobId: name });
  await program.pickled.applyAsync({ args: [new Set([1])], taskId: 'pickled', serializer: 'pickle' });
  await has('held', 'celeriac:held:');
  await broker.call('SET', 'go', 1);
  for (const id of [...FAILED, 'pickled']) await is(id, 'failed');
  await reach('the failure is logged', async () => (await manager.getJob('branching')).steps[1]?.state === 'completed');
  await manager.pauseJob('branching');
  await broker.call('SET', 'paused', 1);
  await is('branching', 'paused');
  await has('branching', 'celeriac:next:');

  await program.limited.applyAsync({ args: ['a', undefined, undefined], taskId: 'omitted', queue: 'later' });
  await app.sendTask('broken', { taskId: 'periodic', headers: { periodic_task_name: 'nightly' } });
  await app.sendTask('broken', { taskId: 'discarded' });
  for (const id of ['periodic', 'discarded']) await reach(`${id} is a dead letter`, () => app.deadLetters.get(id));
  await app.deadLetters.discard(['discarded']);
  await manager.close();
  await app.close();
  await worker.stop();
  await saveDump(server, file);
}

async function check(server) {
  const { app, manager } = await openProgram(PROGRAM, server, 'celery,later');
  const get = (id) => app.asyncResult(id).get({ timeout: 60 });
  const resumed = async (id) => get(await manager.resumeJob(id));
  const refusal = (promise, text) => promise.catch(({ message }) => message.includes(text) || message);

  const typed = ['old', true, String(2n ** 70n + 1n), '/old', 5, true];
  await item("the types of a step's result", () => resumed('typed'), typed);
  await item('the type of a collected result', () => resumed('collected'), [true, false]);
  await item('the type of a cursor', () => resumed('cursor'), ['bigint', '2']);
  await item('the count of the items that have left a list', () => resumed('shrinking'), 3);
  await item("a job's arguments in its own serializer", () => resumed('pickled'), [1]);
  await item('a step that a saved item holds for another', () => resumed('held'), 'old');
  await item('the step that a pause has kept from starting', () => refusal(resumed('branching'), '"refund"'), true);
  await item('arguments that are undefined', () => get('omitted'), ['a', 10, true]);
  await item('the entry of a periodic task', async () => (await app.history.get('periodic')).periodicTask, 'nightly');
  await item('a discarded dead letter', () => refusal(app.history.rerun('discarded'), 'was discarded'), true);
  await manager.close();
  await app.close();
}
