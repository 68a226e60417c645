// What writes have to say after their forms have closed.
import { signal } from "@preact/signals";
import { useLayoutEffect, useRef } from "preact/hooks";
import type { FieldError } from "../wire";

/** The findings are those of the last write. A message or a failure stays until the user dismisses it. */
export const written = signal<{ findings: FieldError[]; message?: string; failure?: unknown }>({ findings: [] });

/** Shows the findings in the response to a write, and any message that its form could no longer show. */
export function showFindings({ notices = [] }: { notices?: FieldError[] }, message = written.peek().message) {
  written.value = { ...written.peek(), findings: notices.filter((notice) => notice.finding), message };
}

/** Shows the error of a write whose form has closed. */
export function showFailure(failure: unknown) {
  written.value = { ...written.peek(), failure };
}

export function dismissWritten() {
  written.value = { findings: [] };
}

/** Tells work that outlives its component whether that can still show the outcome. */
export function useIsOpen(): { readonly current: boolean } {
  const isOpen = useRef(true);
  useLayoutEffect(
    () => () => {
      isOpen.current = false;
    },
    [],
  );
  return isOpen;
}
