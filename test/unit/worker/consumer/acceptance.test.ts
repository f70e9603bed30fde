import { expect, test } from '@jest/globals';
import { resolveConfig } from '../../../../src/config/config.ts';
import { Acceptance, type AcceptancePorts } from '../../../../src/worker/consumer/acceptance.ts';
import { WorkerState } from '../../../../src/worker/request/state.ts';
import { fakePool } from '../fake-pool.ts';
import { makeRequest } from '../requests.ts';

test.each([false, true])(
  'a redelivered acksLate task starts only once Python workers could restore its message (deduplication: %s)',
  async (workerDeduplicateSuccessfulTasks) => {
    const settings = { workerDeduplicateSuccessfulTasks };
    const { request } = makeRequest({ options: { acksLate: true }, settings });
    Object.assign(request.envelope.properties['delivery_info'] as object, { redelivered: true });
    const sent = Promise.withResolvers<true>();
    request.delivery.revealing = sent.promise;
    const state = new WorkerState(resolveConfig({}));
    const ports = {
      backend: { isEnabled: false },
      successful: state.successful,
      features: { trackerOf: () => undefined },
    };
    const parts = { gates: { mayStart: () => true }, state, pool: fakePool(), settlement: { ports } };
    const accepted = new Acceptance(parts as unknown as AcceptancePorts).accept(request);
    const nextTurn = new Promise((resolve) => setImmediate(resolve, 'still waiting'));
    expect(await Promise.race([accepted, nextTurn])).toBe('still waiting');
    sent.resolve(true);
    expect(await accepted).toBe(true);
  },
);
