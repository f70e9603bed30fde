/** A worker after `setupSecurity`. test/interop/protocol/signed.long.test.ts checks the format against Python. */
import { expect, jest, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Celeriac } from '../../../src/index.ts';
import { onCleanup } from '../../support/cleanup.ts';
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

test("a worker stops running a signer's messages when its certificate expires", async () => {
  const app = await signingApp(server.freshDb(), 'expiring');
  const paid: string[] = [];
  app.task('pay', (payee: string) => void paid.push(payee));
  await testWorker(app).start();
  await app.sendTask('pay', { args: ['in time'] });
  await until('the first payment', () => paid.length === 1);

  // Moving the clock instead would also end the worker's lease.
  const expiry = jest.spyOn(X509Certificate.prototype, 'validTo', 'get').mockReturnValue('Jan  1 00:00:00 2020 GMT');
  onCleanup(() => expiry.mockRestore());
  await app.sendTask('pay', { args: ['too late'] });
  await until('two outcomes', async () => paid.length + (await app.deadLetters.list()).length === 2);
  expect(paid).toEqual(['in time']);
  expect(await app.deadLetters.list()).toMatchObject([{ reason: expect.stringContaining('certificate has expired') }]);
});
