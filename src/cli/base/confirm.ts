/** Prompts for confirmation before an irreversible operation, as Celery does with `click.confirm(abort=True)`. */
import { createInterface } from 'node:readline/promises';
import { CommandError, EX_FAILURE } from './exit-codes.ts';

/** Resolves if the user answers yes. Rejects on any other answer, or when stdin is closed. */
export async function confirm(warning: string, question: string): Promise<void> {
  const reader = createInterface({ input: process.stdin, output: process.stdout });
  const aborted = new Promise<string>((resolve) => reader.once('close', () => resolve('')));
  try {
    const text = `WARNING: ${warning}\n         There is no undo for this operation!\n\n(to skip this prompt use the -f option)\n${question} [y/N]: `;
    const answer = await Promise.race([reader.question(text), aborted]);
    if (!/^y(es)?$/iu.test(answer.trim())) throw new CommandError(EX_FAILURE, 'Aborted!');
  } finally {
    reader.close();
  }
}
