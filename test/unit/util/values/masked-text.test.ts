import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { maskedPositions, maskedText } from '../../../../src/util/values/masked-text.ts';
import { pyRepr } from '../../../../src/protocol/values/python-repr.ts';

const NOTATIONS = [
  "{'NAME': 'hunter2', 'page': 7}",
  "{'user[NAME]': 'hunter2', 'page': 7}",
  "([('user[0][NAME]', 'hunter2'), ('page', '7')],)",
  "('a=1&user%5BNAME%5D=hunter2&page=7',)",
  "('a=1&user[NAME]=hunter2&user[page]=7',)",
  "('/a?NAME[]=hunter2&page=7',)",
  "('/login?next=%2Fa%3Fuser%255BNAME%255D%3Dhunter2%26page%3D7',)",
  "{b'NAME': b'hunter2', 'page': 7}",
  String.raw`('{\"NAME\": \"hunter2\"}', 'page')`,
  "Map(2) { 'NAME' => 'hunter2', 'page' => 7 }",
  "([('NAME', 'hunter2'), ('page', '7')],)",
  "[[b'NAME', b'hunter2'], [b'page', b'7']]",
  "['Host', 'a', 'NAME', 'hunter2', 'page', '7']",
  "[{'name': 'NAME', 'value': 'hunter2'}, {'name': 'page'}]",
  "(['NAME: Basic hunter2', 'page: 7'],)",
  String.raw`('GET / HTTP/1.1\r\nNAME: a=1; b=hunter2\r\npage: 7',)`,
  'Refused:\n  NAME: Digest user="a", response="hunter2"\n  page: 7',
  `("curl -H 'NAME:hunter2' page",)`,
  "{'url': 'https://x.example/cb?NAME=hunter2', 'page': 7}",
  "('host=x NAME=hunter2 page=7',)",
  `("host=x NAME='a hunter2' page=7",)`,
  "('host = x NAME = hunter2 page = 7',)",
  String.raw`('[db]\nNAME   =   hunter2\npage = 7',)`,
  'NAME =hunter2\npage = 7',
  "('host=x NAME= hunter2 page=7',)",
  `("SET NAME = 'a hunter2', page = 7",)`,
  "('<a><NAME>hunter2</NAME><page>7</page></a>',)",
  "('/login?next=%2Fa%3FNAME%3Dhunter2%26page%3D7',)",
  "('/login?next=%252Fa%253FNAME%253Dhunter2%2526page%253D7',)",
];

test.each(['Authorization', 'proxy-authorization', 'Cookie', 'Set-Cookie', 'X-Api-Key', 'pwd', 'jwt', 'userIBAN'])(
  'the value of %s is masked in every notation, wherever the text is cut, and what follows is kept',
  (name) => {
    for (const text of NOTATIONS.map((notation) => notation.replaceAll('NAME', name))) {
      const cuts = Array.from({ length: text.length - 4 }, (_, at) => maskedText(text, 5 + at, ['iban']));
      expect(cuts.filter((cut) => cut.includes('hun'))).toEqual([]);
      const masked = maskedText(text, 1024, ['iban']);
      expect(masked).toContain('page');
      expect(maskedText(masked, 1024, ['iban'])).toBe(masked);
    }
  },
);

test.each(['author', 'authority', 'co_author_id', 'cookiecutter', 'Content-Type', 'spinner', 'pin_id', 'caribana'])(
  'the value of %s is not masked',
  (name) => {
    for (const text of NOTATIONS.map((notation) => notation.replaceAll('NAME', name)))
      expect(maskedText(text, 1024, ['iban'])).toBe(text);
  },
);

test.each([
  "('password_reset', 'ann@example.com')",
  "{'kind': 'token', 'user': 'ann'}",
  "Error('failed authorization: card declined')",
  'jwt.exceptions.InvalidSignatureError: verification failed',
  'InvalidToken: expired',
  'AuthError: denied',
  'assert token == expected',
  'tokens.map(token => token.id)',
  "{'url': '/a?token=', 'page': 7}",
  "('https://x.example:8080/@ann', 'http://[::1]:80/a?to=ann@example.com')",
  "{'t': <Token object at 0x1>, 'u': <Token>, 'usage': 'login <password> [host]'}",
])('masking finds no secret in %s', (text) => {
  expect(maskedText(text, 1024, [])).toBe(text);
});

test.each([
  ["Error('401 for Authorization: Basic aGk6dGhlcmU=')", "Error('401 for Authorization: ********')"],
  ["('postgres://u:hun/ter2@h/db', 'a@b')", "('postgres://u:**@h/db', 'a@b')"],
  ["('user=a&password=x', 7)", "('user=a&password=********', 7)"],
  ["('Uid=a;Pwd=hun ter;2;Database=b', 7)", "('Uid=a;Pwd=********;Database=b', 7)"],
  ['GET /a?token=abc failed with 401', 'GET /a?token=******** failed with 401'],
  ["can't log in with password=', x'", "can't log in with password='********'"],
  ['<w:Password Type="t"><![CDATA[a<b]]></w:Password>', '<w:Password Type="t">********</w:Password>'],
  [String.raw`('{"password": "a\\", b", "n": 1}', 7)`, `('{"password": "********", "n": 1}', 7)`],
  [`Login(password="}'a", n=1)`, "Login(password='********', n=1)"],
  ["('Bearer 0123456789abcdef0123', 7)", "('Bearer ********', 7)"],
  ["('eyJhbGciOiJub25lIn0.eyJzdWIiOiIxIn0.c2ln', 7)", "('********', 7)"],
  ["{'auth': ('ann', 'hunter2'), 'sessionId': 5}", "{'auth': '********', 'sessionId': '********'}"],
])('masking turns %s into %s', (text, masked) => {
  expect(maskedText(text, 1024, [])).toBe(masked);
});

test('a secret inside a string is masked, and its neighbors survive, also when the text is masked again', async () => {
  const forms = [
    (secret: string) => `https://x.example/cb?a=left&token=${encodeURIComponent(secret)}&b=right`,
    (secret: string) => `left right ?token=${encodeURIComponent(secret)}`,
    (secret: string) => `host=left password=${secret} user=right`,
    (secret: string) => `left=1;right=2;password=${secret}`,
    (secret: string) => `<a>left</a><password>${secret}</password><b>right</b>`,
    (secret: string) => `/left?next=${encodeURIComponent(`/a?token=${encodeURIComponent(secret)}`)}&b=right`,
    (secret: string) => `postgres://left:${secret}@h/right`,
    (secret: string) => JSON.stringify({ a: 'left', dsn: `password=${secret}`, b: 'right' }),
  ];
  const secrets = fc.stringMatching(/^[a-z][\w/+!$*~.-]{0,8}hunter[\w/+]{0,8}={0,2}$/u);
  const neighbors = fc.stringMatching(/^[a-c '",()[\]{}\\]{0,12}$/u);
  await fc.assert(
    fc.property(fc.constantFrom(...forms), secrets, neighbors, neighbors, (form, secret, before, after) => {
      const masked = maskedText(pyRepr({ before, value: form(secret), after }), 1024, []);
      expect(masked).not.toContain('hunter');
      for (const kept of [`{'before': ${pyRepr(before)}, `, 'left', 'right', `, 'after': ${pyRepr(after)}}`])
        expect(masked).toContain(kept);
      expect(maskedText(masked, 1024, [])).toBe(masked);
    }),
    { seed: 48, numRuns: 2000 },
  );
});

test.each([
  'token=(',
  '?token=a',
  '<token>',
  'token[a]',
  'a%5Bb%5D',
  '<token> ',
  'token = ',
  'token%3D',
  '://a:b/',
  "(\\'token=a",
  "token=\\'",
])('masking a long repetition of %s does not take quadratic time', (piece) => {
  const before = process.cpuUsage();
  maskedText(piece.repeat(30_000), Infinity, []);
  expect(process.cpuUsage(before).user).toBeLessThan(5_000_000);
});

test.each([
  ["(1, 'a, b', 3)", "(1, '********', 3)"],
  ["['x', 'it\\'s', {'a': (1, 2)}]", "['x', '********', {'a': (1, 2)}]"],
  ["({'a': [1, 2]}, {'b': 'c', 'd': 4})", "({'a': [1, 2]}, '********')"],
  ["(1, 'trunc...", "(1, '********'"],
  ['(<Row 1)>, <Key a]b\nc>, 3)', "(<Row 1)>, '********', 3)"],
  ['(1,)', '(1,)'],
  ['()', '()'],
  ['hidden, by the sender', 'hidden, by the sender'],
])("if a task's second parameter is a secret, its arguments %j are masked as %j", (args, masked) => {
  expect(maskedPositions(args, (index) => index === 1)).toBe(masked);
});
