/** Handles `GET /jobs/{id}/arguments`. Every caller gets the texts that the history has, with its masks. */
import { MAX_TEXT_LENGTH } from '../../../features/history/changes.ts';
import { maskedText } from '../../../util/values/masked-text.ts';
import { argumentMaskOf } from '../../../operations/base/secret-arguments.ts';
import type { ArgumentsDocument } from '../documents.ts';
import type { Source } from '../to-document.ts';
import type { JobCall } from './operation.ts';

export async function jobArguments({ app, manager, id }: JobCall): Promise<Source<typeof ArgumentsDocument>> {
  const { config, history, registry } = app;
  if (config.celeriacHideArguments) return { jobId: id, args: null, kwargs: null };
  const message = await (await manager.parts()).store.messageIfValid(id);
  if (message?.argsrepr == null) {
    // The stored values must not be shown instead, because their sender may have hidden them.
    const task = await history.get(id);
    return { jobId: id, args: task?.args ?? null, kwargs: task?.kwargs ?? null };
  }
  const masked = (text: string): string => maskedText(text, MAX_TEXT_LENGTH, config.celeriacSecretNames);
  return {
    jobId: id,
    args: argumentMaskOf(config, registry)(message.task, masked(message.argsrepr)),
    kwargs: message.kwargsrepr == null ? null : masked(message.kwargsrepr),
  };
}
