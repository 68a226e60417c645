// Shows a token that was just created. Its value is only ever in a component's state and in the text of
// one element: never in storage, an address or a form field, which browsers save with the history.
import { Copy } from "lucide-preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { useUnsaved } from "../client/unsaved";
import type { TokenMade } from "../wire";

export function NewToken({ made, close }: { made: TokenMade; close: () => void }) {
  const heading = useRef<HTMLHeadingElement>(null);
  const value = useRef<HTMLElement>(null);
  const [outcome, setOutcome] = useState("");
  useUnsaved(outcome !== "Copied.");
  useEffect(() => heading.current?.focus(), []);
  // The browser's back button can restore a page that was left, with its state.
  useLayoutEffect(() => {
    addEventListener("pagehide", close);
    return () => removeEventListener("pagehide", close);
  }, [close]);

  async function copy() {
    try {
      await navigator.clipboard.writeText(made.token);
      setOutcome("Copied.");
    } catch {
      // There is no clipboard API without HTTPS.
      if (value.current) getSelection()?.selectAllChildren(value.current);
      setOutcome(document.execCommand("copy") ? "Copied." : "The browser refused to copy. Copy the selected text.");
    }
  }

  return (
    <div class="callout new-token">
      <h3 ref={heading} tabIndex={-1}>
        Copy the token {made.name} now: it is shown only once
      </h3>
      <code ref={value} translate={false}>
        {made.token}
      </code>
      <p class="hint">
        Pass it to <code>ecpctl</code> in <code>ECP_TOKEN</code>, or to the API as a bearer token.
      </p>
      <div class="actions">
        <button type="button" class="main" onClick={copy}>
          <Copy aria-hidden="true" /> Copy token
        </button>
        <button type="button" onClick={close}>
          Done
        </button>
        <span role="status">{outcome}</span>
      </div>
    </div>
  );
}
