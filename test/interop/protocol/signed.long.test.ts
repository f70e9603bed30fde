/** Python and celeriac accept each other's signed messages, and reject all others. */
import { beforeAll, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Celeriac, ConfigError } from '../../../src/index.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { python, startPythonWorker, startWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const app = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'signed.mjs');
const folder = tempFolder();
const store = join(folder, 'store');

const server = useRedis();

/** Creates a key and a certificate whose subject contains special characters. */
async function certify(who: string, to = store): Promise<void> {
  const subject = [String.raw`/C=DE/O=Shop, "Ltd" \+ Söhne/OU=a\+b=c+L=Köln`, who].join('/CN=');
  const files = ['-keyout', join(folder, `${who}.key`), '-out', join(to, `${who}.pem`)];
  const what = [
    'req',
    '-x509',
    '-newkey',
    'rsa:2048',
    '-nodes',
    '-utf8',
    '-days',
    '2',
    '-multivalue-rdn',
    '-subj',
    subject,
  ];
  await promisify(execFile)('openssl', [...what, ...files]);
}

const settingsOf = (who: string, certificates = store): Record<string, unknown> => ({
  task_serializer: 'auth',
  accept_content: ['auth'],
  result_serializer: 'json',
  result_accept_content: ['json'],
  security_key: join(folder, `${who}.key`),
  security_certificate: join(certificates, `${who}.pem`),
  security_cert_store: join(store, '*.pem'),
});

beforeAll(async () => {
  mkdirSync(store);
  await Promise.all([certify('python'), certify('node'), certify('stranger', folder)]);
});

const SEND = (args: string): string => `
from signed_app import *
print(json.dumps([add.delay(${args}).get(timeout=60), [*app.control.inspect(timeout=20).ping().values()]]))`;

test('a worker runs messages that Python signed, and rejects unsigned and untrusted ones', async () => {
  const url = server.freshDb();
  const worker = await startWorker({ broker: url }, { app, settings: settingsOf('node') });
  expect(await python({ broker: url }, SEND('2, 3'), settingsOf('python'))).toEqual([5, [{ ok: 'pong' }]]);
  const stranger = `from signed_app import *\nadd.delay(1, 1)`;
  await python({ broker: url }, stranger, settingsOf('stranger', folder));
  await python({ broker: url }, `add.delay(1, 1)`);
  const output = (): string => worker.output();
  await until(
    'both are refused',
    () => /stranger.*not in the store/su.test(output()) && /application\/json/u.test(output()),
  );
  expect(output()).not.toContain("An event can't be read");
  const letters = autoClose(new Celeriac('letters', { brokerUrl: url }));
  await until('both are kept', async () => (await letters.deadLetters.list()).length === 2);
  expect(await python({ broker: url }, SEND('3, 3'), settingsOf('python'))).toEqual([6, [{ ok: 'pong' }]]);
});

test('a Python worker runs a message that a celeriac client signed', async () => {
  const url = server.freshDb();
  await startPythonWorker({ broker: url }, { app: 'signed_app', settings: settingsOf('python') });
  const client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url, ...settingsOf('node') }));
  client.setupSecurity();
  const sum = await client.sendTask('tasks.add', { args: [2, 3] });
  expect(await sum.get({ timeout: 60 })).toBe(5);
});

test('setupSecurity reads a key in UTF-16 and a certificate in DER', () => {
  const [key, cert] = [join(folder, 'saved.key'), join(folder, 'saved.der')];
  writeFileSync(key, `\uFEFF${readFileSync(join(folder, 'node.key'), 'utf8')}`, 'utf16le');
  writeFileSync(cert, new X509Certificate(readFileSync(join(store, 'node.pem'))).raw);
  expect(() => new Celeriac('client', settingsOf('node')).setupSecurity({ key, cert })).not.toThrow();
});

test.each([
  ['accept_content', { accept_content: ['json', 'auth'] }],
  ['security_key,', { security_key: null }],
  ['nobody.key cannot be used', { security_key: join(folder, 'nobody.key') }],
  ['does not match the certificate', { security_key: join(folder, 'python.key') }],
  ['has no certificates', { security_cert_store: join(folder, 'nothing') }],
])('setupSecurity rejects invalid settings with an error containing "%s"', (words, wrong) => {
  const client = new Celeriac('client', { ...settingsOf('node'), ...wrong });
  expect(() => client.setupSecurity()).toThrow(ConfigError);
  expect(() => client.setupSecurity()).toThrow(words);
});
