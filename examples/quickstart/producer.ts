/*
 * Makes the same calls as scripts/python/producer.py from TypeScript.
 * Exits with 0 only if every result is correct.
 */
import { TaskError } from 'celeriac';
import { add, app, shout } from './tasks.mjs';

const TIMEOUT_S = 30;

function show(call: string, outcome: string, isRight: boolean): void {
  console.log(`  ${call.padEnd(44)} ${outcome}${isRight ? '' : '   <- WRONG'}`);
  if (!isRight) process.exitCode = 1;
}

try {
  const sum = await (await add.delay(2, 2)).get({ timeout: TIMEOUT_S });
  show('await (await add.delay(2, 2)).get()', String(sum), sum === 4);

  try {
    const text = await (await shout.delay(42)).get({ timeout: TIMEOUT_S });
    show('await (await shout.delay(42)).get()', `returned ${text}`, false);
  } catch (error) {
    show(
      'await (await shout.delay(42)).get()',
      `throws ${(error as Error).message}`,
      error instanceof TaskError && error.excType === 'TypeError',
    );
  }

  const sentAt = performance.now();
  const later = await (await add.applyAsync({ args: [20, 22], countdown: 2 })).get({ timeout: TIMEOUT_S });
  const seconds = (performance.now() - sentAt) / 1000;
  show(
    'add.applyAsync({ args, countdown: 2 })',
    `${later} after ${seconds.toFixed(1)} s`,
    later === 42 && seconds >= 1.9,
  );

  const startedAt = performance.now();
  const results = await Promise.all(Array.from({ length: 100 }, (_, i) => add.delay(i, i)));
  const sums = await Promise.all(results.map((result) => result.get({ timeout: TIMEOUT_S })));
  show(
    '100 x add.delay(i, i)',
    `${sums.length} results in ${((performance.now() - startedAt) / 1000).toFixed(2)} s`,
    sums.every((value, i) => value === 2 * i),
  );
} finally {
  await app.close();
}
