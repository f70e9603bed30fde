/**
 * Limits the nesting depth of signatures. All recursive traversals use `nested()`, so a tree that is too deep, whether
 * received or built in a loop, throws InvalidSignatureError instead of overflowing the stack.
 */
import { InvalidSignatureError } from '../errors.ts';
import { MAX_SIGNATURE_DEPTH } from '../protocol/signature.ts';

let level = 0;

/** Runs `work` one nesting level deeper. `work` must be synchronous. @throws InvalidSignatureError */
export function nested<T>(work: () => T): T {
  if (level >= MAX_SIGNATURE_DEPTH) {
    throw new InvalidSignatureError(`signatures are nested more than ${MAX_SIGNATURE_DEPTH} levels deep`);
  }
  level += 1;
  try {
    return work();
  } finally {
    level -= 1;
  }
}
