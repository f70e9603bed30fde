/**
 * A menu for the rare and the destructive actions of a row or page. The keys are those of WAI-ARIA's menu button. It is a
 * popover, so a scrolling table does not clip it, and the browser closes it on Escape or a click elsewhere.
 */
import type { ComponentChildren } from 'preact';
import { useContext, useEffect, useId, useRef } from 'preact/hooks';
import { showBeside } from '../popover.ts';
import { openMenu } from '../steady.ts';
import { Caller, IsInMenu, OnSuccess } from './action.tsx';

/** @param props.on - names the target of the actions for screen readers */
export function Menu({ on, children }: { on: string; children: ComponentChildren }) {
  const { role } = useContext(Caller);
  // The bar of a selection appears only to offer these actions, so it shows them all.
  if (useContext(OnSuccess) !== null) return <>{children}</>;
  return role === 'viewer' ? null : <Popover on={on}>{children}</Popover>;
}

function Popover({ on, children }: { on: string; children: ComponentChildren }) {
  const id = useId();
  const button = useRef<HTMLButtonElement>(null);
  const list = useRef<HTMLDivElement>(null);
  const isOpen = (): boolean => list.current?.matches(':popover-open') === true;
  const items = (): HTMLElement[] => [...(list.current?.querySelectorAll('button') ?? [])];
  const releaseRows = (): void => {
    if (openMenu.value === id) openMenu.set(null);
  };
  useEffect(() => releaseRows, []);

  const focus = (index: number): void => {
    if (!isOpen() && list.current !== null && button.current !== null) {
      showBeside(list.current, button.current, 'right');
      openMenu.set(id);
    }
    const all = items();
    all.at(index % all.length)?.focus();
  };
  // The button gets the focus before a dialog opens, so that the dialog returns it there.
  const close = (): void => {
    list.current?.hidePopover();
    button.current?.focus();
  };
  const toggle = (event: MouseEvent): void => {
    event.preventDefault();
    if (isOpen()) close();
    else focus(0);
  };
  const move = (event: KeyboardEvent): void => {
    if (event.key === 'Tab' && isOpen()) close();
    const at = items().indexOf(event.target as HTMLElement);
    const next = { ArrowDown: at + 1, ArrowUp: Math.max(0, at) - 1, ...(isOpen() && { Home: 0, End: -1 }) }[event.key];
    if (next === undefined) return;
    event.preventDefault();
    focus(next);
  };
  return (
    <span class="menu" onKeyDown={move}>
      <button ref={button} popovertarget={id} aria-haspopup="menu" aria-label={`Actions for ${on}`} onClick={toggle}>
        <svg width={14} height={14} aria-hidden="true">
          <path d="M2 7h0M7 7h0M12 7h0" />
        </svg>
      </button>
      <div
        ref={list}
        id={id}
        popover="auto"
        role="menu"
        aria-label={`Actions for ${on}`}
        onClickCapture={close}
        onToggle={() => isOpen() || releaseRows()}
      >
        <IsInMenu.Provider value>{children}</IsInMenu.Provider>
      </div>
    </span>
  );
}
