import { expect, jest, test } from '@jest/globals';
import { broadcastAndPrint, timeoutOf, withRemoteOptions } from '../../../src/cli/commands/remote.ts';
import type { Celeriac } from '../../../src/app/app.ts';
import type { BroadcastOptions } from '../../../src/client/control/mailbox.ts';
import { Command } from 'commander';

test.each<[args: string[], defaultTimeout: number | undefined, seconds: number]>([
  [[], undefined, 1],
  [[], 60, 60],
  [['-t', '5'], 60, 5],
  [['-t', '1'], 60, 1],
])(
  'with the arguments %j, a remote command with a default timeout of %p s waits %p s',
  (args, defaultTimeout, seconds) => {
    const command = withRemoteOptions(new Command('inspect')).parse(args, { from: 'user' });
    expect(timeoutOf(defaultTimeout === undefined ? {} : { defaultTimeout }, command)).toBe(seconds);
  },
);

test('workers with the same name count as one and cause a warning', async () => {
  const said: string[] = [];
  const hear = (text: unknown): boolean => said.push(String(text)) > 0;
  const spies = [process.stdout, process.stderr].map((stream) => jest.spyOn(stream, 'write').mockImplementation(hear));
  const broadcast = (_method: string, _args: unknown, { callback }: BroadcastOptions): Promise<void> => {
    for (const node of ['w@twin', 'w@other', 'w@twin']) callback?.({ [node]: { ok: 'pong' } }, null);
    return Promise.resolve();
  };
  const app = { control: { broadcast }, close: () => Promise.resolve() } as unknown as Celeriac;
  try {
    const question = { method: 'ping', args: {}, flags: { timeout: 1 }, showsReply: false, showsCount: true };
    await broadcastAndPrint(app, question, new Command('status').option('--no-color'));
  } finally {
    for (const spy of spies) spy.mockRestore();
  }
  expect(said.join('')).toMatch(/Warning: several workers share the name w@twin:.*\n+2 nodes online/u);
});
