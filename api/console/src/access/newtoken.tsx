// Creates a token and shows it. Its value is only ever in a component's state and in the text of
// one element: never in storage, an address or a form field, which browsers save with the history.
import { Copy } from "lucide-preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { Problem, send } from "../client/api";
import { useUnsaved } from "../client/unsaved";
import { showFindings, useIsOpen } from "../components/written";
import type { TokenMade } from "../wire";

const remedy = "Create it again with the same name, which revokes the lost one, or revoke it in the list.";

/**
 * Returns the function that creates an access token or a join token, for the component that shows it. Only the
 * response has the value. A repeated request replaces the token, so it is lost only if no attempt gets a response.
 */
export function useTokenCreation<Made>() {
  const isOpen = useIsOpen();
  return async (name: string, url: string, body: object): Promise<Made> => {
    try {
      const made = await send<Made>("PUT", url, body);
      const missed = `The token ${name} was created, but cannot be shown, because its form was closed. ${remedy}`;
      if (!isOpen.current) showFindings({}, missed);
      return made;
    } catch (error) {
      if (!(error instanceof Problem && error.unconfirmed)) throw error;
      throw new Error(
        `The token ${name} may have been created, but cannot be shown. ${remedy} Cause: ${error.message}`,
      );
    }
  };
}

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
