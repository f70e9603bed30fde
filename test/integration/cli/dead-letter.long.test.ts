/**
 * `celeriac dead-letter` in a terminal. Message content is never executed, and never reaches the terminal as control
 * codes.
 */
import { beforeAll, expect, test } from '@jest/globals';
import { execFile, type ExecException } from 'node:child_process';
import { join } from 'node:path';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, testPort } from '../../support/channel.ts';
import { useRedis } from '../../support/fixture.ts';

const main = join(import.meta.dirname, '..', '..', '..', 'dist', 'cli', 'main.js');
const keys = new BrokerKeys();
const server = useRedis();
let url: string;
let redis: RedisPort;

beforeAll(() => {
  url = server.freshDb();
  redis = testPort(url);
});

interface DeadLetterPage {
  readonly dead_letters: readonly { readonly id: string }[];
  readonly next_cursor: string | null;
}

interface Ended {
  readonly code: ExecException['code'];
  readonly stdout: string;
  readonly stderr: string;
}

function deadLetter(args: readonly string[], input = ''): Promise<Ended> {
  return new Promise((resolve) => {
    const child = execFile(process.execPath, [main, '-b', url, 'dead-letter', ...args], (error, stdout, stderr) =>
      resolve({ code: error === null ? 0 : error.code, stdout, stderr }),
    );
    child.stdin?.end(input);
  });
}

test('dead-letter lists, shows and requeues messages, and discards them only after a confirmation', async () => {
  const condemn = async (message: string): Promise<string> =>
    (await redis.command(
      'XADD',
      keys.quarantine,
      '*',
      'queue',
      'q',
      'reason',
      '\u001b[2J',
      'message',
      message,
    )) as string;
  const pickled = await condemn(
    envelope({
      body: Buffer.from('\u0080\u0004.').toString('base64'),
      'content-type': 'application/x-python-serialize',
    }),
  );
  const garbage = await condemn('\u001b]0;x\u0007');

  const listed = await deadLetter(['list']);
  expect(listed.stdout.split('\n').map((line) => line.split('  ')[0])).toEqual([garbage, pickled, '']);
  const first = JSON.parse((await deadLetter(['list', '--json', '--limit', '1'])).stdout) as DeadLetterPage;
  expect(first).toMatchObject({ dead_letters: [{ id: garbage }], next_cursor: garbage });
  const rest = await deadLetter(['list', '--json', '--limit', '1', '--cursor', garbage]);
  expect(JSON.parse(rest.stdout)).toMatchObject({ dead_letters: [{ id: pickled }], next_cursor: null });
  expect((await deadLetter(['list', '--cursor', 'x'])).stderr).toContain('"x" is not a cursor');
  const shown = [await deadLetter(['show', pickled]), await deadLetter(['show', garbage])].map(({ stdout }) => stdout);
  expect(shown[0]).toMatch(/^body: b'\\xc2\\x80\\x04\.' \(invalid pickle at byte 1/mu);
  expect(shown[1]).toContain("message: b'\\x1b]0;x\\x07'");
  expect([listed.stdout, ...shown].join('')).not.toContain('\u001b');

  expect(await deadLetter(['requeue', pickled])).toMatchObject({ code: 0, stdout: '1 message requeued.\n' });
  expect(await redis.command('LLEN', 'q')).toBe(1);
  expect(await deadLetter(['requeue', pickled])).toMatchObject({ code: 1, stderr: expect.stringContaining(pickled) });

  expect(await deadLetter(['discard', '--all'])).toMatchObject({ code: 1, stderr: 'Aborted!\n' });
  expect(await redis.command('XLEN', keys.quarantine)).toBe(1);
  expect((await deadLetter(['discard', '--all'], 'y\n')).stdout).toMatch(/1 message discarded\.\n$/u);
  expect(await redis.command('XLEN', keys.quarantine)).toBe(0);
  expect((await deadLetter(['requeue'])).code).toBe(2);
});
