// Keeps the keyboard's place in a list that refreshes.
import type { RefObject } from "preact";
import { useLayoutEffect } from "preact/hooks";

/**
 * A browser drops the focus when its element moves or disappears. After each render, this returns the focus
 * to a moved element, or else gives it to the container.
 */
export function useKeptFocus(container: RefObject<HTMLElement | null>) {
  const before = document.activeElement;
  const wasInside = container.current?.contains(before);
  useLayoutEffect(() => {
    const fallback = container.current;
    const isLost = wasInside && document.activeElement === document.body;
    if (!isLost || !fallback) return;
    if (before instanceof HTMLElement && before.isConnected) {
      before.focus({ preventScroll: true });
      return;
    }
    fallback.tabIndex = -1;
    fallback.focus({ preventScroll: true });
  });
}

/** The `ref` of an element that replaces a form, such as the heading of its result. */
export function takeFocus(element: HTMLElement | null) {
  element?.focus();
}
