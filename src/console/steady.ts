/**
 * Keeps the page from shifting under the pointer. Views poll the API, so a row could otherwise be replaced by another
 * one just before the user clicks it.
 */
import type { RefObject } from 'preact';
import { useRef } from 'preact/hooks';
import { revision } from './api.ts';
import { Store } from './store.ts';

/** True while the pointer rests on a row of a list. */
const isPointing = new Store(false);

/** The id of the open menu. Moving its row would close it. */
export const openMenu = new Store<string | null>(null);

let pointerY = 0;

function setPointing(value: boolean): void {
  if (isPointing.value !== value) isPointing.set(value);
}

addEventListener('pointermove', ({ target, pointerType, pageY }) => {
  pointerY = pageY;
  setPointing(pointerType !== 'touch' && target instanceof Element && target.closest('tbody tr, .rows li') !== null);
});
document.documentElement.addEventListener('pointerleave', () => setPointing(false));
// After navigating or acting, the user expects to see the change.
addEventListener('hashchange', () => setPointing(false));
revision.subscribe(() => setPointing(false));

/** Hook that returns true while a change in the element's height would move the row on which the pointer rests. */
export function useWouldShift({ current: element }: RefObject<HTMLElement | null>): boolean {
  return isPointing.use() && element !== null && element.getBoundingClientRect().bottom + scrollY <= pointerY;
}

/** Hook that returns `value`, or its earlier value while the pointer rests on a row, a menu is open or `isHeld` is true. */
export function useSteady<T>(value: T, isHeld = false): T {
  const shown = useRef(value);
  const hasMenu = openMenu.use() !== null;
  if (!isPointing.use() && !hasMenu && !isHeld) shown.current = value;
  return shown.current;
}
