// The result of a revert or a rollback.
import type { ComponentChildren } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { link } from "../client/route";
import { focusHeading } from "../shell/focus";
import { useOutcome } from "./undone";

export interface Reverted {
  /** A sentence about the result. */
  text: string;
  /** The new revision. Endpoints and secrets have none. */
  revision?: number;
}

interface Props {
  tenant: string;
  fleet: string;
  outcome: Reverted;
  dismiss: () => void;
  children?: ComponentChildren;
}

/** It takes the focus, because the dialog has closed, and the button that opened it may disappear too. */
export function Done({ tenant, fleet, outcome, dismiss, children }: Props) {
  const text = useRef<HTMLParagraphElement>(null);
  useEffect(() => text.current?.focus(), [outcome]);
  const { undone } = useOutcome(tenant, fleet, outcome.revision);
  if (undone) return null; // UndoneWrites says why
  const close = () => {
    focusHeading();
    dismiss();
  };
  return (
    <div class="card note" role="status">
      <div class="row">
        <p ref={text} tabIndex={-1}>
          <b>{outcome.text}</b> {children}
        </p>
        <div class="actions">
          <a href={link(tenant, "fleets", fleet)}>Show the fleet</a>
          <button type="button" onClick={close}>
            Dismiss
          </button>
        </div>
      </div>
    </div>
  );
}
