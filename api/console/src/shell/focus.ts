// Where the keyboard focus goes when the address changes. A browser does that itself only when it loads a document.
import { useLayoutEffect } from "preact/hooks";

/** Focuses the page's heading, which a screen reader then reads. The next Tab continues from there. */
export function focusHeading(): HTMLElement | null {
  const heading = document.querySelector<HTMLElement>("main h1");
  heading?.setAttribute("tabindex", "-1");
  heading?.focus();
  return heading;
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
