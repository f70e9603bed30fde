/** Error replies for failures inside a script, as observed on Redis 6.2.14, 7.0.15 and 8.2.3, and Valkey 9.1.2. */
import { describe, expect, test } from '@jest/globals';
import { isStaleServer, replyError } from '../../../../src/redis/base/errors.ts';
import { isTransientReply, isRetryable } from '../../../../src/redis/base/classify-error.ts';

const DIGEST = '88c923858e73954cede057e8a25f614a3552b177';
const TEXTS = {
  OOM: "OOM command not allowed when used memory > 'maxmemory'.",
  NOREPLICAS: 'NOREPLICAS Not enough good replicas to write.',
  READONLY: "READONLY You can't write against a read only replica.",
  MISCONF: 'MISCONF Redis is configured to save RDB snapshots, but it is currently not able to persist on disk.',
  WRONGTYPE: 'WRONGTYPE Operation against a key holding the wrong kind of value',
};
const wrappings: [who: string, wrap: (text: string) => string][] = [
  [
    '6.2, not caught',
    (text) => `ERR Error running script (call to f_${DIGEST}): @user_script:1: @user_script: 1: -${text}`,
  ],
  ['6.2, passed on', (text) => `@user_script: 34: -${text}`],
  ['7 and 8', (text) => `${text} script: ${DIGEST}, on @user_script:1.`],
  ['Valkey 9', (text) => `${text} script: on @user_script:1.`],
  ['a command', (text) => text],
];
const reply = (text: string): Error => Object.assign(new Error(text), { name: 'ReplyError' });

describe.each(wrappings)('an error reply in the format of %s', (_, wrap) => {
  test.each(Object.entries(TEXTS))(
    "%s becomes the error's reply code, and the Lua script details are stripped from its message",
    (word, text) => {
      const error = replyError(reply(wrap(text)));
      expect(error.reply).toBe(word);
      expect(error.message).toContain(text);
      expect(error.message).not.toMatch(/script/);
      expect([isTransientReply(wrap(text)), isRetryable(error)]).toEqual([word !== 'WRONGTYPE', word !== 'WRONGTYPE']);
      expect(isStaleServer(reply(wrap(text)))).toBe(word === 'READONLY');
    },
  );
});

test.each([
  `ERR Error running script (call to f_${DIGEST}): @user_script:1: @user_script: 1: The user executing the script can't access at least one of the keys mentioned in the command arguments`,
  `ERR The user executing the script can't access at least one of the keys mentioned in the command arguments script: ${DIGEST}, on @user_script:1.`,
  `ERR ACL failure in script: No permissions to access a key script: ${DIGEST}, on @user_script:1.`,
  'ERR ACL failure in script: No permissions to access a key script: on @user_script:1.',
])('an ACL error inside a script gets the reply code NOPERM: %s', (text) => {
  expect(replyError(reply(text)).reply).toBe('NOPERM');
});

test.each([
  'ERR Unknown Redis command called from script script: 88c9, on @user_script:1.',
  'ERR Error running script (call to f_88c9): @user_script:1: @user_script: 1: Unknown Redis command called from Lua script',
])('an unknown command inside a script gets a hint about rename-command: %s', (text) => {
  expect(replyError(reply(text)).message).toContain('remove rename-command');
});
