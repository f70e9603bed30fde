/**
 * Resets a message to a first attempt by setting `retries` to 0 and clearing `eta` and `expires`. The rest of the JSON
 * stays exactly as the producer wrote it.
 */
import { objectIn } from './serializers/json-edit.ts';
import { setMembers } from './set-header.ts';

const RESET_HEADERS = { retries: '0', eta: 'null', expires: 'null' };

/** @param raw the JSON of an envelope that has already been parsed successfully. */
export function asFirstAttempt(raw: string): string {
  // This also adds the headers that the message does not have. In Celery's message protocol 1, `retries`, `eta` and
  // `expires` are in the body, which is not edited here. Headers of the same name take precedence over the body.
  return objectIn(raw, 0, 'headers') === undefined ? raw : setMembers(raw, 'headers', RESET_HEADERS);
}
