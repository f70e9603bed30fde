/** An error of a call that the worker makes for a pool child must look as it does in the worker's own process. */
import { expect, test } from '@jest/globals';
import * as errors from '../../../../../src/errors.ts';
import { callErrorOf, Calls } from '../../../../../src/worker/pool/child/child-runtime.ts';
import { FRAME } from '../../../../../src/worker/pool/wire/frames.ts';

function failingCall(error: Error): Promise<unknown> {
  const head = JSON.stringify({ ok: false, error: callErrorOf(error) });
  const calls: Calls = new Calls(({ seq }) => calls.handleReply({ kind: FRAME.reply, seq, head, body: '' }));
  return calls.make({ verb: 'event', type: 'task-progress' });
}

test.each([
  new errors.BackendError('refused'),
  new errors.EncodeError('not serializable'),
  new errors.IllegalStateError('the run has finished'),
  new errors.BrokerConnectionError('unreachable'),
  new errors.CeleriacError('OWN_CODE', 'of no subclass'),
])('a $name keeps its class, code and message', async (error) => {
  const received = await failingCall(error).catch((thrown: unknown) => thrown);
  expect(Object.getPrototypeOf(received)).toBe(Object.getPrototypeOf(error));
  expect(received).toMatchObject({ name: error.name, code: error.code, message: error.message });
});

test("an error of another library keeps its name, and does not become one of celeriac's", async () => {
  const error = Object.assign(new Error('too slow'), { name: 'TimeoutError' });
  const received = await failingCall(error).catch((thrown: unknown) => thrown);
  expect(received).not.toBeInstanceOf(errors.CeleriacError);
  expect(received).toMatchObject({ name: 'TimeoutError', message: 'too slow' });
});
