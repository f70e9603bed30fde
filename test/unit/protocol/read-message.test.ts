import { expect, test } from '@jest/globals';
import { compress } from '../../../src/protocol/compression/compression.ts';
import { readWholeMessage } from '../../../src/protocol/read-message.ts';
import { acceptSet } from '../../../src/protocol/serializers/serializers.ts';

test.each(['gzip', 'brotli', 'zstd'])('a whole message is read if its body is compressed with %s', async (name) => {
  const { contentType, data } = await compress('[[2, "ü"], {"by": 3}, {}]', name);
  const raw = JSON.stringify({
    body: data.toString('base64'),
    'content-encoding': 'utf-8',
    'content-type': 'application/json',
    headers: { task: 'tasks.add', id: 'x', compression: contentType },
    properties: { body_encoding: 'base64', delivery_tag: 'tag' },
  });
  expect(await readWholeMessage(raw, { accept: acceptSet(['json']), maxBytes: 1000 })).toMatchObject({
    headers: { task: 'tasks.add', id: 'x' },
    body: { args: [2, 'ü'], kwargs: { by: 3 } },
  });
});
