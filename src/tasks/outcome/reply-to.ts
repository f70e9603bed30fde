import { randomUUID } from 'node:crypto';

/**
 * The `reply_to` id of all messages that this process sends. Celery uses one per producer thread, for its RPC backend.
 */
export const REPLY_TO: string = randomUUID();
