/** Attaches batches to sending, which only needs to know that their calls share a handler call. */
import type { Feature } from '../../client/feature.ts';
import { batchTaskOf } from './define.ts';

export const batches: Feature = {
  sending: () => ({ sharingOf: (definition) => batchTaskOf(definition) && 'batched' }),
};
