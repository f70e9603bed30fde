/** Credentials are masked in what a process writes about its work, and other data is left as it is. */
import { expect, test } from '@jest/globals';
import { addSecretNames, withoutCredentials } from '../../../../src/util/values/credentials.ts';

const STARS = '********';

test.each<[unknown, unknown]>([
  [{ headers: { Authorization: 'Basic abc' } }, { headers: { Authorization: STARS } }],
  [[{ apiKey: 'abc', password: 1234 }], [{ apiKey: STARS, password: STARS }]],
  [new Map([['access_token', 'abc']]), new Map([['access_token', STARS]])],
  [
    ['Cookie', 'a=b'],
    ['Cookie', STARS],
  ],
  [
    { name: 'X-Api-Key', value: 'abc' },
    { name: 'X-Api-Key', value: STARS },
  ],
  [new URL('postgres://ann:abc@db/shop'), 'postgres://ann:**@db/shop'],
  ['GET /maps?key=0123456789abcdefgh&api_key=abc&page=2', `GET /maps?key=${STARS}&api_key=${STARS}&page=2`],
  ['sent\nauthorization: Basic abc', `sent\nauthorization: ${STARS}`],
  ['the body was {"password": "abc"}', `the body was {"password": '${STARS}'}`],
])('a credential is masked: %j', (given, masked) => {
  expect(withoutCredentials(given)).toEqual(masked);
});

test.each(
  [
    {
      key: 'photos/a.png',
      cacheKey: 'a',
      tokens: 12,
      passenger: 'Ann',
      hasToken: true,
      password: null,
      at: new Date(),
    },
    new Error('task "users.reset_password": no such user'),
    '1 validation error for signup\npassword: too short',
    "tokens=12 key=photos/a.png {'idempotency_key': 'a'}",
    `{"token":"${STARS}"}`,
  ].map((value) => [value]) as [unknown][],
)('other data is returned as it is: %j', (given) => {
  expect(withoutCredentials(given)).toBe(given);
});

test('the copy of an error keeps its class and its other properties, and the original is unchanged', () => {
  class ApiError extends Error {
    readonly status = 401;
  }
  const error = new ApiError('GET /?token=abc', { cause: { headers: { cookie: 'a=b' } } });
  const copy = withoutCredentials(error) as ApiError;
  expect(copy).toBeInstanceOf(ApiError);
  expect([copy.message, copy.cause, Object.entries(copy)]).toEqual([
    `GET /?token=${STARS}`,
    { headers: { cookie: STARS } },
    [['status', 401]],
  ]);
  expect(copy.stack).toBe(error.stack?.replace('=abc', `=${STARS}`));
  expect(error.cause).toEqual({ headers: { cookie: 'a=b' } });
});

test('objects that all refer to each other are shown once each', () => {
  const rows = Array.from({ length: 30 }, () => ({ token: 'abc', all: [] as unknown[] }));
  for (const row of rows) row.all.push(...rows);
  const text = JSON.stringify(withoutCredentials(rows[0]));
  expect([text.split(STARS).length - 1, text.includes('abc')]).toEqual([30, false]);
});

test("an app's own names count too", () => {
  addSecretNames(['iban']);
  expect(withoutCredentials({ customerIban: 'DE02', note: 'iban=DE02' })).toEqual({
    customerIban: STARS,
    note: `iban=${STARS}`,
  });
});
