import { expect, test } from '@jest/globals';
import { maskedText } from '../../../src/history/masking.ts';

const NOTATIONS = [
  "{'NAME': 'hunter2', 'page': 7}",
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
];

test.each(['Authorization', 'proxy-authorization', 'Cookie', 'Set-Cookie', 'X-Api-Key', 'pwd', 'jwt', 'userIBAN'])(
  'the value of %s is masked in every notation, wherever the text is cut, and what follows is kept',
  (name) => {
    for (const text of NOTATIONS.map((notation) => notation.replace('NAME', name))) {
      for (let length = 5; length <= text.length; length += 1)
        expect(maskedText(text, length, ['iban'])).not.toContain('hun');
      const masked = maskedText(text, 1024, ['iban']);
      expect(masked).toContain('page');
      expect(maskedText(masked, 1024, ['iban'])).toBe(masked);
    }
  },
);

test.each(['author', 'authority', 'co_author_id', 'cookiecutter', 'Content-Type', 'spinner', 'pin_id', 'caribana'])(
  'the value of %s is shown',
  (name) => {
    for (const text of NOTATIONS.map((notation) => notation.replace('NAME', name)))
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
])('%s contains no secret', (text) => {
  expect(maskedText(text, 1024, [])).toBe(text);
});

test.each([
  ["Error('401 for Authorization: Basic aGk6dGhlcmU=')", "Error('401 for Authorization: ********')"],
  ["('Bearer 0123456789abcdef0123', 7)", "('Bearer ********', 7)"],
  ["('eyJhbGciOiJub25lIn0.eyJzdWIiOiIxIn0.c2ln', 7)", "('********', 7)"],
  ["{'auth': ('ann', 'hunter2'), 'sessionId': 5}", "{'auth': '********', 'sessionId': '********'}"],
])('%s is shown as %s', (text, masked) => {
  expect(maskedText(text, 1024, [])).toBe(masked);
});
