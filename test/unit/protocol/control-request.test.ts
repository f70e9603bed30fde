import { expect, test } from '@jest/globals';
import { encodeControlRequest } from '../../../src/protocol/control-request.ts';
import { readBody } from '../../../src/protocol/envelope.ts';
import { acceptSet } from '../../../src/protocol/serializers/serializers.ts';

const command = { method: 'ping', arguments: {}, destination: null, pattern: null, matcher: null };

test.each([
  ['msgpack', 'application/x-msgpack'],
  ['pickle', 'application/x-python-serialize'],
  ['unheard-of', 'application/json'],
])('with the serializer %s a control command is sent as %s', (serializer, contentType) => {
  const envelope = encodeControlRequest(command, {
    exchange: 'celery.pidbox',
    serializer,
    clock: 1,
    timeoutSeconds: 0,
  });
  expect(envelope.contentType).toBe(contentType);
  expect(readBody(envelope, { accept: acceptSet(['json', 'msgpack', 'pickle']), maxBytes: 1000 })).toEqual(command);
});
