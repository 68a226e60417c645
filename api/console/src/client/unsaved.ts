// Asks before the user leaves input that is not saved, or a secret that is shown only once.
// Nothing is stored instead, because any form may contain a secret.
import { useLayoutEffect } from "preact/hooks";

/** One entry for each component that has something to lose. */
const holders = new Set<object>();

export function useUnsaved(isUnsaved: boolean) {
  useLayoutEffect(() => {
    const holder = {};
    if (isUnsaved) holders.add(holder);
    return () => {
      holders.delete(holder);
    };
  }, [isUnsaved]);
}

export function hasUnsaved(): boolean {
  return holders.size > 0;
}

/** Lets a form that has just been saved open another page. */
export function markSaved() {
  holders.clear();
}

/** Reports whether the page may go away, and asks the user if that would lose something. */
export function mayLeave(): boolean {
  return !hasUnsaved() || confirm("Leave this page? Anything that you have not saved or copied will be lost.");
}

addEventListener("beforeunload", (event) => {
  if (hasUnsaved()) event.preventDefault();
});
