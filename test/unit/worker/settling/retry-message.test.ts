/** Which of the caller's options a retry keeps. test/golden/retries.test.ts compares whole messages with Celery's. */
import { expect, test } from '@jest/globals';
import type { Sender } from '../../../../src/client/send.ts';
import { resolveConfig } from '../../../../src/config/config.ts';
import type { TaskMessage, TaskMessageInput } from '../../../../src/protocol/task-publish.ts';
import type { RetryPlan } from '../../../../src/tasks/outcome/predicates.ts';
import { sendRetry } from '../../../../src/worker/settling/retry-message.ts';
import { makeRequest } from '../requests.ts';

async function headersOfNext(
  message: Partial<TaskMessageInput>,
  plan: Partial<RetryPlan> = {},
  options: object = {},
): Promise<unknown[]> {
  const { request } = makeRequest({ message, options, handler: (_a: unknown, _b: unknown) => 1 });
  const sent: TaskMessage[] = [];
  const sender = { publish: async (next: TaskMessage) => void sent.push(next) } as unknown as Sender;
  const whole = { retries: 1, countdownSeconds: null, eta: null, args: null, kwargs: null, options: {}, ...plan };
  const outcome = { kind: 'retry', plan: whole, cause: null, message: '', traceback: null, runtimeSeconds: 0 } as const;
  await sendRetry(sender, resolveConfig({}), request, outcome);
  const { argsrepr, kwargsrepr, ignore_result: ignoreResult } = sent[0]?.headers ?? {};
  return [argsrepr, kwargsrepr, ignoreResult];
}

test('a retry keeps a masked argsrepr and kwargsrepr, even if it changes the arguments', async () => {
  const masked = { args: ['secret'], kwargs: { key: 'secret' }, argsrepr: '(***)', kwargsrepr: '{***}' };
  expect(await headersOfNext(masked)).toEqual(['(***)', '{***}', false]);
  expect(await headersOfNext(masked, { args: ['other'], kwargs: {} })).toEqual(['(***)', '{***}', false]);
});

test('a retry updates an unmasked argsrepr to its new arguments', async () => {
  const shown = { args: [1], kwargs: { b: 2 } };
  expect(await headersOfNext(shown)).toEqual(['(1,)', "{'b': 2}", false]);
  expect(await headersOfNext(shown, { args: [5] })).toEqual(['(5,)', "{'b': 2}", false]);
  expect(await headersOfNext({ ...shown, argsAsList: true }, { args: [5] })).toEqual(['(5,)', "{'b': 2}", false]);
});

test.each([
  [true, false, true],
  [false, true, false],
  [undefined, true, true],
])(
  'with ignoreResult %s on the call and %s on the task, the retry has ignore_result %s',
  async (caller, type, next) => {
    const message = caller === undefined ? {} : { ignoreResult: caller };
    expect((await headersOfNext(message, {}, { ignoreResult: type }))[2]).toBe(next);
  },
);
