/**
 * Results in a real PostgreSQL and MariaDB, including crashes of the server. Also covers the combinations that
 * result-backends.test.ts leaves out.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { BackendError } from '../../../src/errors.ts';
import { chord } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import type { CeleryVersion } from '../../support/processes.ts';
import { freePort } from '../../support/redis.ts';
import { isReleaseRun } from '../../support/release-run.ts';
import { script, type DatabaseServer } from '../../support/scripts.ts';
import { until } from '../../support/until.ts';
import { backendContract, record } from './contract.ts';
import { djangoChords, inDatabase, killedAtTheBody, LATE } from './database.ts';
import { Site, type Kind } from './site.ts';
import { calling, worksWithPython } from './with-python.ts';

const { startDatabase } = await script('bootstrap/databases');
const { silentLog } = await script('bootstrap/log');

const redis = useRedis();

type Pair = [Kind, CeleryVersion];

describe.each<['postgresql' | 'mariadb', Pair[]]>([
  [
    'postgresql',
    [
      ['django-db', 'today'],
      ['db+', '5.6'],
    ],
  ],
  [
    'mariadb',
    [
      ['django-db', '5.6'],
      ['db+', 'today'],
    ],
  ],
])('%s', (engine, pairs) => {
  let server: DatabaseServer;
  beforeAll(async () => {
    server = autoClose(await startDatabase(engine, { port: await freePort(), log: silentLog }));
  });

  describe.each(isReleaseRun ? pairs : pairs.filter(([, celery]) => celery === 'today'))(
    '%s with Celery %s',
    (kind, celery) => {
      let site: Site;
      beforeAll(async () => {
        const database = await server.create(kind.replace(/\W/u, '_'));
        site = await new Site({ redis, kind, celery, database }).migrate();
      });

      backendContract(kind, () => site);
      inDatabase(() => site);
      worksWithPython(() => site, { withFlower: engine === 'postgresql' });
      if (kind === 'django-db') djangoChords(() => site);
      if (engine === 'postgresql') killedAtTheBody(() => site, ['command', 'reply']);

      test('a result that the database rejects does not affect other writes', async () => {
        const backend = await site.app().backend();
        const id = randomUUID();
        const refused = [record('x'.repeat(300), 'SUCCESS')];
        // More than max_allowed_packet.
        if (engine === 'mariadb') refused.push(record(randomUUID(), 'SUCCESS', 'x'.repeat(17 * 1024 * 1024)));
        const outcomes = await Promise.allSettled(
          [...refused, record(id, 'SUCCESS', 1)].map((each) => backend.store(each)),
        );
        expect(outcomes).toMatchObject([
          ...refused.map(() => ({ reason: expect.any(BackendError) })),
          { status: 'fulfilled' },
        ]);
        expect(await backend.fetch(id)).toMatchObject({ result: 1 });
      });

      test('a wrong password causes an authentication error, and is hidden in the displayed URL', async () => {
        const wrong = (url: unknown): unknown => String(url).replace(/:[^:@]+@/u, ':mistaken@');
        const setting = kind === 'db+' ? 'result_backend' : 'celeriac_django_database_url';
        const backend = await site.app({ [setting]: wrong(site.settings[setting]) }).backend();
        await expect(backend.fetch('a')).rejects.toThrow(/password authentication failed|Access denied/u);
        expect(backend.displayUrl).not.toContain('mistaken');
      });

      test('no result or chord body is lost when the database and then the worker are killed under load', async () => {
        const app = site.app({ result_backend_transport_options: { retry_policy: { max_retries: 1 } } });
        const s = calling(app);
        const numbers = Array.from({ length: 300 }, (_, at) => at);
        const result = await chord(
          numbers.map((at) => s('node.slow', at)),
          s('node.echo'),
        ).applyAsync();
        const body = result.get({ timeout: 200, followParents: false });
        const first = await site.startWorker({ settings: LATE });
        await until('some have ended', () => first.output().split('succeeded').length > 20);
        await server.kill();
        await until('results wait', () => first.output().includes('cannot write results'));
        // Its results are in memory only, so it must not have acknowledged their tasks.
        await first.kill();
        const second = await site.startWorker({ settings: LATE });
        await until('results wait again', () => second.output().includes('cannot write results'));
        await server.start();
        expect(await body).toEqual(numbers);
        expect(second.output()).toContain('results can be written again');
      });
    },
  );

  test('db+ uses the configured table names, and Python reads the stored result', async () => {
    const settings = { database_table_names: { task: 'My "tasks"', group: 'my_groups' }, result_extended: false };
    const celery = engine === 'postgresql' ? 'today' : '5.6';
    const site = await new Site({
      redis,
      kind: 'db+',
      celery,
      settings,
      database: await server.create('named'),
    }).migrate();
    await (await site.app().backend()).store(record('a', 'SUCCESS', { b: [1] }));
    expect(await site.python("print(json.dumps(app.AsyncResult('a').get()))")).toEqual({ b: [1] });
  });

  test("the URL's sslmode and sslrootcert control TLS and certificate verification", async () => {
    const site = new Site({ redis, kind: 'db+' });
    const url = (await server.create('secure')).replace('127.0.0.1', 'localhost');
    const certify = (name: string): { file: string; cert: string; key: string } => {
      const [file, keyFile] = [join(site.folder, `${name}.pem`), join(site.folder, `${name}.key`)];
      const subject = ['-subj', `/CN=${name}`, '-addext', `subjectAltName=DNS:${name}`];
      const made = ['-x509', '-newkey', 'rsa:2048', '-nodes', '-out', file, '-keyout', keyFile];
      execFileSync('openssl', ['req', ...made, ...subject], { stdio: 'ignore' });
      return { file, cert: readFileSync(file, 'utf8'), key: readFileSync(keyFile, 'utf8') };
    };
    const connects = async (query: string): Promise<boolean> => {
      const once = { result_backend_transport_options: { retry_policy: { max_retries: 0 } } };
      const backend = await site.app({ ...once, result_backend: `db+${url}?${query}` }).backend();
      return backend.fetch('a').then(
        () => true,
        () => false,
      );
    };
    const [own, other] = [certify('localhost'), certify('other.test')];
    expect([await connects(''), await connects('sslmode=require')]).toEqual([true, false]);
    for (const served of [own, other]) {
      await server.kill();
      await server.start(served);
      const queries = ['sslmode=require', 'sslmode=verify-ca', `sslrootcert=${own.file}`, `sslrootcert=${served.file}`];
      const answers = await Promise.all([...queries, `sslmode=verify-full&sslrootcert=${served.file}`].map(connects));
      expect(answers).toEqual([true, false, served === own, true, served === own]);
    }
  });
});

describe.each<Pair>([
  ['db+', 'today'],
  ['django-cache', '5.6'],
])('without a database server: %s with Celery %s', (kind, celery) => {
  let site: Site;
  beforeAll(async () => {
    site = await new Site({ redis, kind, celery }).migrate();
  });

  worksWithPython(() => site, { pool: 'prefork' });
});

test.each(['msgpack', 'yaml', 'pickle'])('django-db stores results in %s as Python does', async (serializer) => {
  const settings = { result_serializer: serializer, result_accept_content: [serializer] };
  const site = await new Site({ redis, kind: 'django-db', settings }).migrate();
  const backend = await site.app().backend();
  await backend.store(record('ours', 'SUCCESS', { a: [1, 'é'] }));
  const program = `app.backend.mark_as_failure('theirs', ValueError('no'))
print(json.dumps(app.AsyncResult('ours').get()))`;
  expect(await site.python(program)).toEqual({ a: [1, 'é'] });
  expect(await backend.fetch('theirs')).toMatchObject({ result: { exc_type: 'ValueError', exc_message: ['no'] } });
});
