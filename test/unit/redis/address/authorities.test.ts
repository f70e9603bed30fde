import { expect, test } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { knownAuthorities } from '../../../../src/redis/address/authorities.ts';
import { onCleanup, tempFolder } from '../../../support/cleanup.ts';

const pem = (content: string): string => `-----BEGIN CERTIFICATE-----\n${content}\n-----END CERTIFICATE-----`;

test('a missing SSL_CERT_FILE or SSL_CERT_DIR is ignored, and the hashed files of the other folders are trusted', async () => {
  const folder = tempFolder();
  writeFileSync(join(folder, '0a1b2c3d.0'), pem('SEFTSEVE'));
  writeFileSync(join(folder, 'other.pem'), pem('T1RIRVI='));
  const { env } = process;
  onCleanup(() => void (process.env = env));
  const missing = join(folder, 'missing');
  process.env = { ...env, SSL_CERT_FILE: missing, SSL_CERT_DIR: [missing, folder].join(delimiter) };
  const trusted = await knownAuthorities();
  expect(trusted).toContain(pem('SEFTSEVE'));
  expect(trusted).not.toContain(pem('T1RIRVI='));
});
