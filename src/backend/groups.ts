/**
 * Stores the structure of groups, so that a group can be restored by id. Also used for chords with nested groups in the
 * header.
 * Counterparts: _save_group, _restore_group and _delete_group of celery/backends/base.py, 5.7.0.
 */
import type { ResultTuple } from '../protocol/result-meta.ts';

export interface Groups {
  /**
   * Saves a group's result tuple with the same TTL as results. A chord header gets the TTL of the chord counters if
   * that is longer.
   */
  save(groupId: string, tuple: ResultTuple, options?: { readonly isHeader?: boolean }): Promise<void>;
  /**
   * Returns the tuple that celeriac or Python saved for the group, or null if there is none. Rejects with DecodeError.
   */
  restore(groupId: string): Promise<unknown>;
  delete(groupId: string): Promise<void>;
}
