/** Positions menus and tooltips. They are popovers, so a scrolling table does not clip them. */
const GAP = 4;

/**
 * Opens the popover below its anchor, or above it if the window ends there.
 * @param edge - the edge that both share, if the window has room
 */
export function showBeside(popover: HTMLElement, anchor: HTMLElement, edge: 'left' | 'right'): void {
  popover.togglePopover(true);
  const { top, right, bottom, left } = anchor.getBoundingClientRect();
  const { offsetWidth: width, offsetHeight: height } = popover;
  const fitsBelow = bottom + GAP + height <= innerHeight;
  const x = edge === 'left' ? Math.min(left, document.documentElement.clientWidth - GAP - width) : right - width;
  popover.style.top = `${Math.max(0, scrollY + (fitsBelow ? bottom + GAP : top - GAP - height))}px`;
  popover.style.left = `${scrollX + Math.max(GAP, x)}px`;
}
