/** The `/dead-letters` routes, which list, requeue and discard messages that could not be processed. */
import { z } from 'zod';
import type { DeadLetter } from '../../../broker/admin/dead-letters.ts';
import { readMessage } from '../../../broker/places/place.ts';
import { argumentMaskOf, type ArgumentMask } from '../../../operations/base/secret-arguments.ts';
import type { Config } from '../../../config/config.ts';
import { maskedText } from '../../../util/values/masked-text.ts';
import * as documents from '../documents.ts';
import type { Source } from '../to-document.ts';
import { action, operation, pluralize } from './operation.ts';
import { scopeField } from '../../../protocol/scope.ts';

const MAX_PREVIEW_LENGTH = 2000;

const Ids = z.strictObject({
  ids: z.array(z.string().min(1)).min(1).max(1000).describe('Ids of dead letters or of their tasks'),
});

export const DEAD_LETTER_OPERATIONS = [
  operation({
    id: 'listDeadLetters',
    path: '/dead-letters',
    summary: 'List dead letters, the latest first',
    input: z.strictObject({
      queue: z.string().min(1).optional(),
      limit: z.coerce.number().int().min(1).max(1000).default(100),
      cursor: z.string().min(1).optional(),
    }),
    output: documents.DeadLetterList,
    async handle({ app, input }) {
      const letters: Source<typeof documents.Letter>[] = [];
      const mask = argumentMaskOf(app.config, app.registry);
      // Iterate instead of loading the whole page, and keep only a short preview of each message. A message may be a
      // dead letter precisely because it is huge, so a page of full messages could exhaust the memory.
      for await (const letter of app.deadLetters.each({ ...input, limit: input.limit + 1 }))
        letters.push(maskedLetter(letter, app.config, mask));
      const page = letters.slice(0, input.limit);
      return { deadLetters: page, nextCursor: letters.length > input.limit ? (page.at(-1)?.id ?? null) : null };
    },
  }),
  action({
    id: 'requeueDeadLetters',
    path: '/dead-letters/requeue',
    summary: 'Send dead letters back to their queues',
    input: Ids,
    async handle({ app: { deadLetters }, input, maySend }) {
      const ids: string[] = [];
      const finder = deadLetters.finder();
      for (const id of input.ids) {
        const letter = await finder.find(id);
        if (letter === null) continue;
        // Requeuing runs the task, so the setting `celeriac_manager_tasks` must allow it. If the task name is
        // unreadable, the message could be any task. Check the empty name then, which matches only the allow-all
        // pattern `*`.
        maySend(letter.taskName ?? '');
        ids.push(letter.id);
      }
      const { requeued, discarded } = await deadLetters.requeueAndReport(ids);
      const notices = discarded.map(({ notice }) => notice);
      if (requeued.length + discarded.length < input.ids.length)
        notices.push('A message is not sent if it has left the dead letters, or if its queue is unknown.');
      return [`${pluralize(requeued.length, 'message')} sent again.`, ...notices].join(' ');
    },
  }),
  action({
    id: 'discardDeadLetters',
    path: '/dead-letters/discard',
    summary: 'Delete dead letters',
    input: Ids,
    handle: async ({ app, input }) =>
      `${pluralize((await app.deadLetters.discard(input.ids)).length, 'message')} discarded.`,
  }),
];

function maskedLetter(
  { message, ...letter }: DeadLetter,
  config: Config,
  mask: ArgumentMask,
): Source<typeof documents.Letter> {
  return {
    ...letter,
    reason: maskedText(letter.reason, MAX_PREVIEW_LENGTH, config.celeriacSecretNames),
    ...(config.celeriacScopeHeaders.length > 0 &&
      scopeField(config, readMessage(message.toString())?.envelope.headers)),
    size: message.length,
    message: config.celeriacHideArguments
      ? null
      : maskedText(previewOf(message.toString(), mask), MAX_PREVIEW_LENGTH, config.celeriacSecretNames),
  };
}

/**
 * Returns a preview of a message: its `argsrepr` and `kwargsrepr` headers, or else the start of the raw message. The
 * body is never included, because secrets in base64 cannot be masked.
 */
function previewOf(raw: string, mask: ArgumentMask): string {
  const message = readMessage(raw);
  const { argsrepr, kwargsrepr } = message?.envelope.headers ?? {};
  if (typeof argsrepr === 'string' && typeof kwargsrepr === 'string')
    return `${mask(message?.taskName, argsrepr)} ${kwargsrepr}`;
  return raw.replace(/("body":\s*")[^"]*/u, '$1...').slice(0, 2 * MAX_PREVIEW_LENGTH);
}
