/** Reads symptoms from several sources, so that one that fails does not hide what the others show. */
import type { Logger } from '../../../log.ts';
import { isOutOfMemory } from '../../../redis/base/classify-error.ts';
import type { Symptoms } from '../symptoms.ts';

/** The keys complete the sentence "Cannot check the ...". */
export type Checks = Readonly<Record<string, () => Promise<Partial<Symptoms>>>>;

export async function runChecks(checks: Checks, logger: Logger): Promise<Symptoms> {
  const failedChecks: string[] = [];
  const found: Partial<Symptoms> = {};
  const running = Object.entries(checks).map(async ([name, check]) => {
    try {
      Object.assign(found, await check());
    } catch (error) {
      if (!isOutOfMemory(error)) logger.warn(`Cannot check the ${name}`, { error });
      failedChecks.push(name);
    }
  });
  await Promise.all(running);
  return { ...found, failedChecks: failedChecks.sort(), nowMs: Date.now() };
}
