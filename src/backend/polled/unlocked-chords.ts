/**
 * Chord support for backends without counters. The sender also sends a `celery.chord_unlock` task, which polls the
 * header and sends the body, so finished header tasks need not be counted.
 * Counterpart: fallback_chord_unlock of celery/backends/base.py, 5.7.0.
 */
import { BackendError } from '../../errors.ts';
import type { Chords } from '../chords.ts';
import { NO_CHORDS } from '../backend.ts';

export const UNLOCKED_CHORDS: Chords = {
  ...NO_CHORDS,
  needsUnlockTask: true,
  // No size is stored, because the `celery.chord_unlock` task carries the list of header tasks.
  setSize: () => Promise.resolve(),
  size: () => Promise.resolve(null),
  addToSize: () => Promise.reject(noAddToChord()),
  add: () => Promise.resolve('counted'),
};

export function noAddToChord(): BackendError {
  return new BackendError('addToChord needs results in Redis, as in Celery: use task.replace() with a group instead');
}
