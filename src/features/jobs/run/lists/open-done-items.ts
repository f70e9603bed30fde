/**
 * Opens the checkpoint of a list, also one that 1.4.6 has begun for Python's UUIDs, dates or times. That release got them as
 * objects, which it did not take for ids, so it identified such items by their index.
 */
import { IllegalStateError } from '../../../../errors.ts';
import { isObjectNotArray } from '../../../../util/values/objects.ts';
import { DoneItems, isBatch, markBatch } from './done-items.ts';
import type { SeenContents } from './item-content.ts';

const TYPED_TEXT = /^(?:[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}$|\d{4}-\d\d-\d\d$|\d\d:\d\d:\d\d)/u;

/** @throws IllegalStateError if the list has changed so that a resume could skip items. */
export function openDoneItems<Item>(
  saved: unknown,
  items: readonly Item[],
  seen: SeenContents,
  idOf?: (item: Item, index: number) => string | number,
): DoneItems<unknown> {
  try {
    return new DoneItems(saved, items, seen, idOf);
  } catch (error) {
    if (!(error instanceof IllegalStateError) || idOf !== undefined) throw error;
    return new DoneItems(saved, items.map(withoutTypedId), seen);
  }
}

/** Returns a stand-in that has no id, but whose content still tells the item from others. */
function withoutTypedId(item: unknown): unknown {
  if (isBatch(item)) return markBatch(item.map(withoutTypedId));
  const id = isObjectNotArray(item) ? item['id'] : item;
  return typeof id === 'string' && TYPED_TEXT.test(id) ? [id] : item;
}
