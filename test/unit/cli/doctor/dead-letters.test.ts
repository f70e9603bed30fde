import { expect, test } from '@jest/globals';
import type { DeadLetter } from '../../../../src/broker/admin/dead-letters.ts';
import { deadLetterFindings } from '../../../../src/cli/doctor/dead-letters.ts';

async function textOf(names: readonly string[], message = Buffer.alloc(1)): Promise<string | undefined> {
  async function* each(): AsyncGenerator<DeadLetter, void, undefined> {
    for (const taskName of names) yield { taskName, deadLetterQueue: null, message } as DeadLetter;
  }
  return (await deadLetterFindings({ each }))[0]?.text;
}

test('the dead letter count says "At least" only if the scan stopped at a limit', async () => {
  const names = (length: number): string[] => Array.from({ length }, () => 'a');
  expect(await textOf(names(1))).toMatch(/^1 message could not run, and stays a dead letter /u);
  expect(await textOf(names(1000))).toMatch(/^1000 messages /u);
  expect(await textOf(names(1001))).toMatch(/^At least 1000 messages /u);
  expect(await textOf(names(3), Buffer.alloc(5_000_000))).toMatch(/^At least 2 messages /u);
});

test("doctor's report on dead letters lists the most frequent task names, with control characters escaped", async () => {
  expect(await textOf(['a', 'b', 'c', 'd', 'e', 'f', 'x\u001b', 'x\u001b'])).toContain(
    '(2 of x\\x1b, 1 of a, 1 of b, 1 of c, 1 of d, and calls of 2 more)',
  );
});
