// Where the keyboard focus goes when the address changes, or its element does. A browser leaves it on the body.
import { useLayoutEffect } from "preact/hooks";

/** Focuses the page's heading, which a screen reader then reads. The next Tab continues from there. */
export function focusHeading(): HTMLElement | null {
  const heading = document.querySelector<HTMLElement>("main h1");
  heading?.setAttribute("tabindex", "-1");
  heading?.focus();
  return heading;
}

/** The `ref` of an element that replaces a form, such as the heading of its result. */
export function takeFocus(element: HTMLElement | null) {
  element?.focus();
}

/** Moves the focus to the heading after a link is followed, unless the link stays on the page, as a fleet's tab does. */
export function useFocusOnNavigation() {
  useLayoutEffect(() => {
    let focused: Element | null = null;
    // The link or the heading may disappear later, when the page's data arrives.
    const observer = new MutationObserver(() => {
      if (focused?.isConnected) return;
      if (document.activeElement === document.body) focused = focusHeading();
      else observer.disconnect();
    });
    const onNavigation = () => {
      focused = document.activeElement?.closest("main") ? document.activeElement : focusHeading();
      observer.observe(document.body, { childList: true, subtree: true });
    };
    addEventListener("hashchange", onNavigation);
    return () => {
      removeEventListener("hashchange", onNavigation);
      observer.disconnect();
    };
  }, []);
}

function canTakeFocus(element: HTMLElement): boolean {
  return element.isConnected && !element.matches(":disabled");
}

/** Focuses an element that is no control, only until the focus moves on. */
function focusContainer(container: HTMLElement) {
  if (!container.hasAttribute("tabindex")) {
    container.tabIndex = -1;
    container.addEventListener("blur", () => container.removeAttribute("tabindex"), { once: true });
  }
  container.focus({ preventScroll: true });
}

/**
 * Keeps the user's place when the focused control is disabled or removed: the closest remaining element around it
 * stands in, or else the heading. A control that has moved or is enabled again gets the focus back.
 */
export function useFocusRecovery() {
  useLayoutEffect(() => {
    /** The element that had the focus last, followed by its ancestors. */
    let place: HTMLElement[] = [];
    let standIn: HTMLElement | null = null;
    let timer = 0;
    const recover = () => {
      const [control, ...around] = place;
      const active = document.activeElement;
      const isLost = active === document.body || active === standIn || active?.matches(":disabled");
      if (!control || !isLost) return;
      if (canTakeFocus(control)) {
        control.focus({ preventScroll: true });
        return;
      }
      const kept = place;
      standIn = around.find((element) => element.isConnected && !element.matches("main, body, html")) ?? null;
      if (standIn) focusContainer(standIn);
      else standIn = focusHeading();
      place = kept; // focusing the stand-in has replaced it
    };
    const onFocus = (event: Event) => {
      place = event.composedPath().filter((target) => target instanceof HTMLElement);
      if (event.target !== standIn) standIn = null;
    };
    // A click on text takes the focus away on purpose.
    const onPointerDown = () => {
      place = [];
    };
    // The timer lets a page that moves the focus itself go first.
    const observer = new MutationObserver(() => {
      clearTimeout(timer);
      timer = setTimeout(recover);
    });
    observer.observe(document.body, { childList: true, subtree: true, attributeFilter: ["disabled"] });
    addEventListener("focusin", onFocus);
    addEventListener("pointerdown", onPointerDown);
    return () => {
      observer.disconnect();
      removeEventListener("focusin", onFocus);
      removeEventListener("pointerdown", onPointerDown);
    };
  }, []);
}
