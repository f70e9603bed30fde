/**
 * Chord support for backends without counters. The sender also sends a `celery.chord_unlock` task, which polls the
 * header and sends the body, so finished header tasks need not be counted.
 * Counterpart: fallback_chord_unlock of celery/backends/base.py, 5.7.0.
 */
import { BackendError } from '../../errors.ts';
import { NoChords, type AddPartReply } from '../chords.ts';

export class UnlockedChords extends NoChords {
  readonly needsUnlockTask = true;

  override async setSize(): Promise<void> {
    // No size is stored, because the `celery.chord_unlock` task carries the list of header tasks.
  }

  override async size(): Promise<null> {
    return null;
  }

  override async addToSize(): Promise<void> {
    throw noAddToChord();
  }

  override async add(): Promise<AddPartReply> {
    return 'counted';
  }
}

export function noAddToChord(): BackendError {
  return new BackendError('addToChord needs results in Redis, as in Celery: use task.replace() with a group instead');
}
