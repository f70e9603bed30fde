import { expect, test } from '@jest/globals';
import type { Request } from '../../../../src/worker/request/request.ts';
import { createStrategy } from '../../../../src/worker/consumer/strategy.ts';
import { makeRequest } from '../requests.ts';

test.each([
  ['an ambiguous DST time uses its first occurrence', '2099-10-25T02:30:00', '2099-10-25T00:30:00Z'],
  ['a time in a DST gap is shifted forward by the gap', '2099-03-29T02:30:00', '2099-03-29T01:30:00Z'],
  ['an ordinary time is unambiguous', '2099-07-01T12:00:00', '2099-07-01T10:00:00Z'],
])('the worker resolves an ETA using its time zone: %s', async (_what, eta, instant) => {
  const { type, delivery, envelope, headers, body } = makeRequest().request;
  const admitted: Request[] = [];
  const gates = { admit: (request: Request) => void admitted.push(request) };
  const strategy = createStrategy(type, {
    gates,
    memory: { load: () => true, left: () => undefined },
    hostname: 'node@h',
    timezone: 'Europe/Paris',
    readBody: () => body,
    isRegistered: () => true,
    leave: () => Promise.resolve(false),
  });
  await strategy(delivery, { envelope: envelope as never, headers: { ...headers, eta }, body, utc: false });
  expect(admitted.map(({ etaMs }) => etaMs)).toEqual([Date.parse(instant)]);
});

test("a map of another worker's task releases its memory and reports the error if it cannot be requeued", async () => {
  const { type, delivery, envelope, headers, body } = makeRequest({
    message: { kwargs: { task: { task: 'py.add' } } },
  }).request;
  const calls: string[] = [];
  const strategy = createStrategy(
    { ...type, definition: { ...type.definition, name: 'celery.map' } },
    {
      gates: { admit: () => void calls.push('admitted') },
      memory: {
        load: (request) => Boolean((request.body = body)),
        left: () => void calls.push('released'),
      },
      hostname: 'node@h',
      timezone: 'UTC',
      readBody: () => body,
      isRegistered: () => false,
      leave: (_delivery, task) => Promise.reject(new Error(`cannot requeue ${task}`)),
    },
  );
  await expect(strategy(delivery, { envelope: envelope as never, headers, body })).rejects.toThrow(
    'cannot requeue py.add',
  );
  expect(calls).toEqual(['released']);
});
