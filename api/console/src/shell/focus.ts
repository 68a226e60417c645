// Where the keyboard focus goes when the address changes. A browser does that itself only when it loads a document.
import { useEffect, useRef } from "preact/hooks";
import { route } from "../client/route";

/** Focuses the page's heading, which a screen reader then reads. The next Tab continues from there. */
export function focusHeading(): HTMLElement | null {
  const heading = document.querySelector<HTMLElement>("main h1");
  heading?.setAttribute("tabindex", "-1");
  heading?.focus();
  return heading;
}

/** Moves the focus to each new page, unless it is there already, as on a fleet's tab. */
export function useFocusOnNavigation() {
  const address = route.value.join("/");
  const isFirstPage = useRef(true);
  useEffect(() => {
    if (isFirstPage.current) {
      isFirstPage.current = false;
      return undefined;
    }
    if (document.activeElement?.closest("main")) return undefined;
    scrollTo(0, 0);
    let heading = focusHeading();
    // A page may replace its heading, or show the first one, when its data arrives.
    const observer = new MutationObserver(() => {
      if (heading?.isConnected) return;
      if (heading && document.activeElement !== document.body) observer.disconnect();
      else heading = focusHeading();
    });
    observer.observe(document.body, { childList: true, subtree: true });
    return () => observer.disconnect();
  }, [address]);
}
