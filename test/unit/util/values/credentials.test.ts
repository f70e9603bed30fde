/** Credentials are masked in what a process writes about its work, and other data is left as it is. */
import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { addSecretNames, withoutCredentials } from '../../../../src/util/values/credentials.ts';
import { maskedText } from '../../../../src/util/values/masked-text.ts';
import { maskUrl } from '../../../../src/util/values/masked-url.ts';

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
  ['the body was {"password": "abc"}', `the body was {"password": "${STARS}"}`],
  [{ OPENAI_KEY: 'abc' }, { OPENAI_KEY: STARS }],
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
    'GET http://api:8080?email=ann@x.org gave 500',
    'Authorization: declined by issuer (code 51)',
    'cookie: chocolate chip out of stock',
    "--password is required, and so is '--token <value>'",
    'psql --no-password db1 && git clone https://ann@github.com/a/b',
  ].map((value) => [value]) as [unknown][],
)('other data is returned as it is: %j', (given) => {
  expect(withoutCredentials(given)).toBe(given);
});

test.each([
  'Command failed: PGPASSWORD=«pw» pg_dump shop: disk full',
  "Command failed: PGPASSWORD=«'two words'» pg_dump shop: disk full",
  'Command failed: mysql --password «S3cret» shop: disk full',
  'Command failed: mysql --password «"two words"» shop: disk full',
  'Server=db;Password=«two words»;Port=1',
  'authorization=«Basic abc» gave 401',
  'sent Authorization: «Basic abc» and got 401',
  'Authorization: «SSWS 00abc» gave 401',
  'Authorization: «Digest user="a b", response="c"» gave 401',
  'X-Api-Key: «abc» was rejected',
  'tried password = «$1abc» for ann',
  "tried password = «'$1'» for ann",
  "Unexpected token: «',a'» in row 7",
  'Failed query: select $1, $2\nparams: «abc,two\nlines»',
  'Error: Failed query: select $1\nparams: «abc»\n    at run (/app/db.js:1:2)',
  'Cookie: «a=1; b=2» has expired',
  'git clone https://«ghp_abc»@github.com/a/b failed',
  'Command failed: curl -s -u bob:«hunter2» https://host:8080/a',
  'GET https://a.blob.core.windows.net/b?sv=2024&sig=«Zm9vYmFyYmF6cXV4%2Bc2%3D»&se=1 failed',
])('a mask ends with its secret: %s', (text) => {
  const masked = text.replace(/«('?).*»/su, `$1${STARS}$1`);
  expect(withoutCredentials(text.replace(/[«»]/gu, ''))).toBe(masked);
});

test.each<[unknown, unknown]>([
  [
    { errors: { password: ['is too short'], email: ['is taken'] } },
    { errors: { password: STARS, email: ['is taken'] } },
  ],
  [
    [['Cookie', 'a=b'], { name: 'Cookie', value: 'a=b' }],
    [['Cookie', STARS], { name: 'Cookie', value: STARS }],
  ],
  [
    { body: '{"token":"abc","page":7}', n: 1 },
    { body: `{"token":"${STARS}","page":7}`, n: 1 },
  ],
  [
    { command: "login token='abc'", n: 1 },
    { command: `login token='${STARS}'`, n: 1 },
  ],
  [
    { url: '/a?token=abc', n: 1 },
    { url: `/a?token=${STARS}`, n: 1 },
  ],
])('masked JSON stays JSON: %j', (given, masked) => {
  for (const indent of [0, 2])
    expect(JSON.parse(withoutCredentials(JSON.stringify(given, null, indent)))).toEqual(masked);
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

test("the values of a failed statement are masked in all parts of Drizzle's error", () => {
  const [query, params] = ['update "users" set "hash" = $1 where "id" = $2', ['hunter2', 7]];
  const error = Object.assign(new Error(`Failed query: ${query}\nparams: ${params.join()}`), { query, params });
  const copy = withoutCredentials(error) as typeof error;
  expect([copy.message, copy.query, copy.params]).toEqual([`Failed query: ${query}\nparams: ${STARS}`, query, STARS]);
  expect(copy.stack).toBe(error.stack?.replace('hunter2,7', STARS));
  expect(JSON.parse(withoutCredentials(JSON.stringify({ error: error.message, n: 1 })))).toEqual({
    error: copy.message,
    n: 1,
  });
  expect(maskedText(String.raw`Error('Failed query: select $1\nparams: abc')`, 1024, [])).toBe(
    String.raw`Error('Failed query: select $1\nparams: ${STARS}')`,
  );
});

test.each([
  'https://hooks.slack.com/services/T0000000/B0000000/«»',
  'https://hooks.slack.com/workflows/T0000000/A0000000/123456789012345678/«»',
  'https://hooks.slack.com/triggers/E0000000/1234567890123/«»',
  'https://discord.com/api/v10/webhooks/100000000000000000/«»?wait=true',
  'https://api.telegram.org/bot100000000:«»/sendMessage',
])('the token of a webhook is masked, also without the host: %s', (form) => {
  const [url, masked] = [form.replace('«»', 'Xq7Lm2Vb9RpT4sWz8Nc'), form.replace('«»', '**')];
  expect([withoutCredentials(url), maskedText(url, 1024, []), maskUrl(url)]).toEqual([masked, masked, masked]);
  expect(withoutCredentials(new URL(url).pathname)).toBe(new URL(masked).pathname);
});

test.each([
  'Unexpected token: "," in row 7',
  "Unexpected token: '}'",
  'update users set password = $1 where id = $2',
  'update users set token = $1, password = $12;',
  'the params: 1, 2\nparams: 3',
  'GET https://shop.test/api/webhooks/12/deliveries-of-today',
])('neither a log nor the history masks %j', (text) => {
  expect([withoutCredentials(text), maskedText(text, 1024, [])]).toEqual([text, text]);
});

test('a long header is masked to its end', () => {
  expect(withoutCredentials(`Authorization: Negotiate ${'a'.repeat(9000)} gave 401`)).toBe(
    `Authorization: ${STARS} gave 401`,
  );
});

const PIECES = [
  'Authorization: |Cookie:|declined by |token|token=|--password |<token>|Bearer |eyJ|curl -u |https://|/bot12345:',
  'Failed query: |\nparams: |%3D|$1|a|я|\\n|, |: |\n| |\\|\'|"|`|=|:|;|?|&|@|/|.|-|(|[|{|}|]|)',
].flatMap((row) => row.split('|'));
const pieces = fc.array(fc.constantFrom(...PIECES), { minLength: 1, maxLength: 4 }).map((all) => all.join(''));
const maskers = [withoutCredentials, (text: string) => maskedText(text, Infinity, []), maskUrl];

test('masking takes linear time, whatever a text repeats', async () => {
  const microseconds = (text: string): number => {
    const before = process.threadCpuUsage();
    for (const mask of maskers) mask(text);
    return process.threadCpuUsage(before).user;
  };
  await fc.assert(
    fc.property(pieces, pieces, (start, piece) => {
      const timeOf = (length: number): number => microseconds(start + piece.repeat(length / piece.length));
      if (timeOf(20_000) > 20_000) expect(timeOf(160_000)).toBeLessThan(Math.max(500_000, 24 * timeOf(20_000)));
    }),
    {
      seed: 3,
      numRuns: 150,
      endOnFailure: true,
      examples: [
        ['a', ' Authorization: declined by issuer;'],
        ['a', ' Cookie: a=b'],
        [' ', 'eyJ-'],
        ['https://', '?'],
      ],
    },
  );
});

test('masking neither throws nor reveals a secret, however long a value is', async () => {
  await fc.assert(
    fc.property(pieces, fc.constantFrom('a', 'я', '\\a'), (start, filler) => {
      const text = `token="hunter2"\n${start}${filler.repeat(9e6)}`;
      expect(withoutCredentials(text).slice(0, 16)).toMatch(/^token='\*{8}'/u);
    }),
    {
      seed: 3,
      numRuns: 4,
      endOnFailure: true,
      examples: [
        ['{"file": "', 'a'],
        ['Cookie: ', 'я'],
      ],
    },
  );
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
