/**
 * Keeps the keyboard's focus on the page. The browser drops it when its element is moved or removed, as when an action
 * replaces its own button or sorts its row elsewhere.
 */
let last: { readonly element: HTMLElement; readonly group: Element | null } | null = null;

export function keepFocus(root: HTMLElement): void {
  root.addEventListener('focusin', ({ target }) => {
    last = target instanceof HTMLElement ? { element: target, group: target.closest('td, .actions') } : null;
  });
  // The user may move the focus off all controls, or out of the page.
  addEventListener('pointerdown', () => (last = null));
  addEventListener('keydown', ({ key }) => key === 'Tab' && (last = null), { capture: true });
  new MutationObserver(() => {
    if (last === null || document.activeElement !== document.body) return;
    const { element, group } = last;
    // The buttons of another row must not get it, because Enter would then act on that row.
    const candidates = [element, ...(group?.querySelectorAll('button') ?? []), root.querySelector('h1')];
    candidates.find((each) => each?.isConnected && each.checkVisibility())?.focus({ preventScroll: true });
  }).observe(root, { childList: true, subtree: true });
}
