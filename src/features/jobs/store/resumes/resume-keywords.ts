/**
 * Chooses the keyword arguments that a resume adds. A Python task fails on one that it does not take, and any worker of the
 * queue may get the message, or its retry. A celeriac worker needs none: it reads the checkpoint and the headers.
 */
import { CHECKPOINT_KEYWORDS, ORIGINAL_KEYWORD } from '../../../../protocol/job-message.ts';
import { acceptsJobKeyword, type Parameter } from '../../../../tasks/arguments/parameters.ts';
import type { MessageRecord } from '../format/record.ts';

type Kwargs = MessageRecord['kwargs'];

/** Returns the keyword for a checkpoint that the call already uses, or that the handler declares. */
export function checkpointKeyword(kwargs: Kwargs, parameters: readonly Parameter[]): string | undefined {
  return (
    CHECKPOINT_KEYWORDS.find((name) => Object.hasOwn(kwargs, name)) ??
    CHECKPOINT_KEYWORDS.find((name) => parameters.some((parameter) => parameter.name === name))
  );
}

/** Adds a checkpoint for a handler that takes it, also through a schema with unknown keys. Otherwise returns `kwargs` itself. */
export function withCheckpoint(kwargs: Kwargs, checkpoint: unknown, parameters: readonly Parameter[]): Kwargs {
  const keyword =
    checkpointKeyword(kwargs, parameters) ?? CHECKPOINT_KEYWORDS.find((name) => acceptsJobKeyword(name, parameters));
  return checkpoint === undefined || keyword === undefined ? kwargs : { ...kwargs, [keyword]: checkpoint };
}

/** Adds the id of the resumed job, if the handler declares a parameter for it. */
export function withOriginal(kwargs: Kwargs, oldId: string, parameters: readonly Parameter[]): Kwargs {
  return acceptsJobKeyword(ORIGINAL_KEYWORD, parameters) ? { ...kwargs, [ORIGINAL_KEYWORD]: oldId } : kwargs;
}

export function withoutCheckpoint(kwargs: Kwargs): Record<string, unknown> {
  const kept: Record<string, unknown> = { ...kwargs };
  for (const name of CHECKPOINT_KEYWORDS) delete kept[name];
  return kept;
}
