/**
 * Limits the nesting depth of signatures. All recursive traversals use `nested()`, so a tree that is too deep, whether
 * received or built in a loop, throws InvalidSignatureError instead of overflowing the stack.
 */
import { InvalidSignatureError } from '../errors.ts';
import { MAX_SIGNATURE_DEPTH } from '../protocol/signature.ts';

let level = 0;

/** Runs `step` one nesting level deeper. `step` must be synchronous. @throws InvalidSignatureError */
export function nested<T>(step: () => T): T {
  if (level >= MAX_SIGNATURE_DEPTH) {
    throw new InvalidSignatureError(`signatures are nested more than ${MAX_SIGNATURE_DEPTH} levels deep`);
  }
  level += 1;
  try {
    return step();
  } finally {
    level -= 1;
  }
}
