/** A worker after `setupSecurity`. test/interop/protocol/signed.long.test.ts checks the format against Python. */
import { expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();
const folder = tempFolder();

/** Returns an app that signs with a new key, and trusts only its own certificate. The process keeps the last app's key. */
async function signingApp(url: string, who: string): Promise<Celeriac> {
  const [key, cert] = [join(folder, `${who}.key`), join(folder, `${who}.pem`)];
  const request = ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-days', '2', '-subj', `/CN=${who}`];
  await promisify(execFile)('openssl', [...request, '-keyout', key, '-out', cert]);
  const app = autoClose(new Celeriac(who, { brokerUrl: url, taskSerializer: 'auth', acceptContent: ['auth'] }));
  app.configure({ logger: keepingLogger() });
  app.setupSecurity({ key, cert, store: cert });
  return app;
}

/** Changes the text below the envelope's and the serializer's base64, and keeps the signature. */
function forge(message: string, from: string, to: string): string {
  const envelope = JSON.parse(message) as { body: string };
  return JSON.stringify({ ...envelope, body: btoa(btoa(atob(atob(envelope.body)).replace(from, to))) });
}

test('a worker runs a signed message, but no forged, untrusted or unsigned one', async () => {
  const url = server.freshDb();
  await (await signingApp(url, 'stranger')).sendTask('pay', { args: ['untrusted'] });
  const app = await signingApp(url, 'shop');
  await app.sendTask('pay', { args: ['unsigned'], serializer: 'json' });
  await app.sendTask('pay', { args: ['original'] });
  const original = (await app.broker.command('LPOP', 'celery')) as string;
  await app.broker.command('LPUSH', 'celery', forge(original, 'original', 'forged'));
  await app.sendTask('pay', { args: ['genuine'] });

  const paid: string[] = [];
  app.task('pay', (payee: string) => void paid.push(payee));
  await testWorker(app).start();
  await until('four outcomes', async () => paid.length + (await app.deadLetters.list()).length === 4);
  expect(paid).toEqual(['genuine']);
  expect((await app.deadLetters.list()).map(({ reason }) => reason)).toEqual(
    expect.arrayContaining([
      expect.stringContaining('the signature does not match'),
      expect.stringContaining('whose certificate is not in the store'),
      expect.stringContaining('application/json'),
    ]),
  );
});
