/**
 * celeriac shares a queue and a result backend with workers and clients of Celery 5.7 and 5.6. Covers the data that the
 * two versions store differently: results, revokes and chords.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac, chord } from '../../../src/index.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { findPython, python, startPythonWorker, startWorker, type CeleryVersion } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const ROUNDS = 20;

const server = useRedis();

describe.each<[string, CeleryVersion]>([
  ["today's Celery", 'today'],
  ['Celery 5.6', '5.6'],
])('with workers and clients of %s', (_, version) => {
  // Skip if this Celery is not installed. `npm test` prints the reason.
  const withMember = findPython(version) === undefined ? test.skip : test;
  const folder = tempFolder();
  const marks = join(folder, 'marks');
  let urls: { broker: string };
  let app: Celeriac;
  const ask = (program: string): Promise<unknown> => python(urls, program, {}, version);
  /** Returns the lines that tasks have written, sorted and including duplicates. */
  const marked = (): string[] => readFileSync(marks, 'utf8').split('\n').filter(Boolean).toSorted();

  beforeAll(async () => {
    writeFileSync(marks, '');
    if (findPython(version) === undefined) return;
    urls = { broker: server.freshDb() };
    app = autoClose(new Celeriac('client', { brokerUrl: urls.broker, resultBackend: urls.broker }));
    await Promise.all([
      startWorker(urls, { args: ['-c', '2'] }),
      startPythonWorker(urls, { celery: version, args: ['-P', 'threads', '-c', '2'] }),
    ]);
  });

  withMember('each client reads the results of both workers', async () => {
    const ours = Array.from({ length: ROUNDS }, (_each, x) => app.sendTask('tasks.add', { args: [x, 1] }));
    const values = await Promise.all((await Promise.all(ours)).map((sent) => sent.get({ timeout: 60 })));
    expect(values).toEqual(Array.from({ length: ROUNDS }, (_each, x) => x + 1));
    const theirs = await ask(`
sent = [add.delay(x, 1) for x in range(${ROUNDS})]
failed = fail.delay('no')
print(json.dumps([[one.get(timeout=60) for one in sent], repr(failed.get(timeout=60, propagate=False))]))`);
    expect(theirs).toEqual([values, "ValueError('no')"]);
  });

  withMember('a chord from either client calls its body once when both workers share its parts', async () => {
    const header = (from: number) => [0, 1, 2, 3].map((x) => app.signature('tasks.add', { args: [from, x] }));
    const sent = Array.from({ length: ROUNDS }, (_each, n) =>
      chord(header(n), app.signature('tasks.mark', { args: [marks, `ours ${n}`], immutable: true })).applyAsync(),
    );
    await Promise.all((await Promise.all(sent)).map((one) => one.get({ timeout: 60 })));
    await ask(`
from celery import chord
sent = [chord([add.s(n, x) for x in range(4)], mark.si(${JSON.stringify(marks)}, f'theirs {n}'))() for n in range(${ROUNDS})]
[one.get(timeout=60) for one in sent]`);
    const names = ['ours', 'theirs'].flatMap((who) => Array.from({ length: ROUNDS }, (_each, n) => `${who} ${n}`));
    expect(marked()).toEqual(names.toSorted());
  });

  withMember('a scheduled task that either client revokes is REVOKED for both clients', async () => {
    const late = await app.sendTask('tasks.add', { args: [1, 1], countdown: 600 });
    const theirs = String(await ask('print(json.dumps(add.apply_async((1, 1), countdown=600).id))'));
    await app.control.revoke(theirs);
    await ask(`app.control.revoke(${JSON.stringify(late.id)})`);
    const states = () => Promise.all([late, app.asyncResult(theirs)].map((one) => one.state()));
    await until('both to be revoked', async () => (await states()).every((state) => state === 'REVOKED'));
    const told = await ask(
      `print(json.dumps([app.AsyncResult(i).state for i in ${JSON.stringify([late.id, theirs])}]))`,
    );
    expect(told).toEqual(['REVOKED', 'REVOKED']);
  });
});
