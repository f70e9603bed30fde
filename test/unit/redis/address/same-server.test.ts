import { expect, test } from '@jest/globals';
import { isSameServer } from '../../../../src/redis/address/same-server.ts';
import { parseRedisTarget } from '../../../../src/redis/address/url.ts';

test.each([
  ['redis://host/0', 'redis://host:6379/5', true],
  ['redis://:secret@host/0', 'redis://:secret@host/1', true],
  ['redis://host', 'redis://other', false],
  ['redis://host:1', 'redis://host:2', false],
  ['redis://:secret@host', 'redis://:another@host', false],
  ['redis://host', 'rediss://host', false],
])(
  'isSameServer is true only for URLs with the same address, credentials and TLS use: %s and %s',
  (one, other, expected) => {
    const server = (url: string) => parseRedisTarget([url]).servers[0];
    expect(isSameServer(server(one), server(other))).toBe(expected);
  },
);
