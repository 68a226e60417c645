// What the lists of tokens and of role bindings share.
import { Plus } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { get, me, path } from "../client/api";
import { Ago, Button, Panel } from "../components/parts";
import type { Binding, Token, Whoami } from "../wire";

/** Changes of grants for the whole cluster or another tenant cause no event in this tenant. */
export const following = { kinds: /^(token|binding)_/, every: 15_000 };

interface SectionProps {
  title: string;
  about: string;
  action: string;
  onAction: () => void;
  /** Says what the user has just done. A new one takes the focus, because its button may be gone. */
  outcome?: { text: string };
  children: ComponentChildren;
}

export function AccessSection({ title, about, action, onAction, outcome, children }: SectionProps) {
  const message = useRef<HTMLParagraphElement>(null);
  useEffect(() => message.current?.focus(), [outcome]);
  return (
    <section class="access" aria-label={title}>
      <div class="access-heading">
        <div>
          <h2>{title}</h2>
          <p class="hint">{about}</p>
        </div>
        <button type="button" aria-haspopup="dialog" onClick={onAction}>
          <Plus aria-hidden="true" /> {action}
        </button>
      </div>
      {outcome && (
        <p ref={message} class="callout" role="status" tabIndex={-1}>
          {outcome.text}
        </p>
      )}
      {children}
    </section>
  );
}

export function NameCell({ name, own }: { name: string; own: string | false }) {
  return (
    <td class="detail">
      <b>{name}</b> {own && <small class="tag">{own}</small>}
    </td>
  );
}

export function GrantCells({ of }: { of: Token | Binding }) {
  const scope = of.fleet ? `Fleet ${of.tenant}/${of.fleet}` : `Tenant ${of.tenant}`;
  return (
    <>
      <td class="access-role">{of.role}</td>
      <td class="detail">{of.tenant ? scope : "Whole cluster"}</td>
    </>
  );
}

/** The last two headings of both tables. */
export function LastHeadings() {
  return (
    <>
      <th>Created</th>
      <th>
        <span class="unseen">Actions</span>
      </th>
    </>
  );
}

export function LastCells({ of, onRevoke }: { of: Token | Binding; onRevoke: () => void }) {
  return (
    <>
      <td class="detail">
        <Ago at={of.at} /> <small>by {of.by}</small>
      </td>
      <td class="access-action">
        <button type="button" class="danger" aria-label={`Revoke ${of.name}`} aria-haspopup="dialog" onClick={onRevoke}>
          Revoke
        </button>
      </td>
    </>
  );
}

interface RevokeProps {
  /** "token" or "binding". */
  kind: string;
  name: string;
  /** Warns that this is the user's own access. */
  warning: string | false;
  revoke: () => Promise<void>;
  close: () => void;
  /** Says what ends. */
  children: ComponentChildren;
}

export function RevokeDialog({ kind, name, warning, revoke, close, children }: RevokeProps) {
  return (
    <Panel title={`Revoke the ${kind} ${name}?`} dismiss="Cancel" close={close}>
      {warning && (
        <div class="callout warning" role="alert">
          <p>
            <b>This is your own access.</b> {warning}
          </p>
        </div>
      )}
      {children}
      <div class="actions">
        <Button kind="danger" work={revoke}>
          Revoke {kind}
        </Button>
      </div>
    </Panel>
  );
}

/** Reads the user's roles again, after a write that may have changed them. */
export async function refreshRoles() {
  try {
    me.value = await get<Whoami>(path("whoami"));
  } catch {
    // The write has succeeded. After a 401, the client shows the sign-in page.
  }
}
