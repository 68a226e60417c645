// Small parts that several pages use.
import { Check, Copy } from "lucide-preact";
import { signal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useEffect, useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { Problem } from "../client/api";
import { mayLeave, useUnsaved } from "../client/unsaved";
import { Badge } from "./badge";
import { useSubmit } from "./form";
import { formatDate, formatDateTime } from "./time";

export { Badge };

const now = signal(Date.now());
setInterval(() => { if (!document.hidden) now.value = Date.now(); }, 5000);

/** A time as people say it, "3 min ago", with the exact one as a tooltip. */
export function Ago({ at }: { at?: string }) {
  if (!at || at.startsWith("0001")) return <>–</>;
  const date = new Date(at);
  return <time dateTime={at} title={formatDateTime(date)}>{ago(Math.max(0, now.value - date.getTime()) / 1000)}</time>;
}

function ago(seconds: number): string {
  if (seconds < 10) return "just now";
  for (const [unit, size] of [["d", 86400], ["h", 3600], ["min", 60]] as const) {
    if (seconds >= size) return `${Math.floor(seconds / size)} ${unit} ago`;
  }
  return `${Math.floor(seconds)} s ago`;
}

const day = 86_400_000;

/** The time until a certificate expires. By default it warns in the last week. */
export function TimeLeft({ until, soon }: { until: string | number; soon?: boolean }) {
  const date = new Date(until), left = date.getTime() - now.value;
  const text = left < 0 ? `expired ${formatDate(date)}` : left < day ? "less than a day left" : `${count(Math.floor(left / day), "day")} left`;
  const time = <time dateTime={date.toISOString()} title={formatDateTime(date)}>{text}</time>;
  return left < 0 ? <Badge state="failing">{time}</Badge> : soon ?? left < 7 * day ? <Badge state="overdue">{time}</Badge> : time;
}

/** Says how many: "1 proxy", "2 proxies". */
export function count(n: number, one: string, many = one + "s"): string {
  return `${n.toLocaleString("en")} ${n === 1 ? one : many}`;
}

/** Names the first of many. */
export function few(names: string[]): string {
  return names.slice(0, 3).join(", ") + (names.length > 3 ? ` and ${names.length - 3} more` : "") || "–";
}

/** Replaces the bidirectional controls that could reverse the text after a user's text. Marks are harmless, and stay. */
export function withoutOverrides(text: string): string {
  return text.replace(/[\u202A-\u202E\u2066-\u2069]/g, "\uFFFD");
}

/** Why something could not be read or done. */
export function Trouble({ error }: { error?: unknown }) {
  if (!error) return null;
  const mistakes = error instanceof Problem ? error.errors : [];
  return (
    <div class="trouble" role="alert">
      <p>{error instanceof Error ? error.message : String(error)}</p>
      {mistakes.length > 0 && <ul>{mistakes.map((m) => <li>{m.path && <code>{m.path}</code>} {m.detail}</li>)}</ul>}
    </div>
  );
}

/** A button that shows that its work is under way, and why it failed. */
export function Button({ work, children, kind = "", disabled }: {
  work: () => Promise<unknown>; children: ComponentChildren; kind?: "" | "main" | "danger"; disabled?: boolean;
}) {
  const { busy, error, onSubmit } = useSubmit(work);
  return (
    <>
      <button type="button" class={kind} disabled={disabled || busy} aria-busy={busy} onClick={onSubmit}>{children}</button>
      <Trouble error={error} />
    </>
  );
}

/** A side panel. As a modal dialog, it closes on Escape and then returns the focus. Once it has input, Escape asks first, and a click beside it does nothing. */
export function Panel({ title, dismiss = "Close", close, children }: {
  title: ComponentChildren; dismiss?: string; close: () => void; children: ComponentChildren;
}) {
  const dialog = useRef<HTMLDialogElement>(null);
  const titleId = useId();
  useEffect(() => dialog.current!.showModal(), []);
  const hide = () => { // the close event comes late, and must not close the next panel
    if (!dialog.current) return;
    dialog.current.close();
    close();
  };
  const [hasInput, setHasInput] = useState(false);
  useUnsaved(hasInput);
  useLayoutEffect(() => {
    // The router has already asked about the input, and restored the address if the user stays.
    const onNavigation = (e: HashChangeEvent) => { if (hasInput && e.newURL === location.href) hide(); };
    addEventListener("hashchange", onNavigation);
    return () => removeEventListener("hashchange", onNavigation);
  }, [hasInput]);
  // A text selection that ends beside the panel is also a click on the dialog, so only the press counts.
  const pressedBeside = useRef(false);
  const onPointerDown = (e: Event) => { pressedBeside.current = e.target === dialog.current; };
  const onClick = (e: MouseEvent) => {
    const isBeside = e.target === dialog.current && pressedBeside.current;
    const isLink = !!(e.target as Element).closest("a");
    if (!hasInput && (isBeside || isLink)) hide();
  };
  const onCancel = (e: Event) => {
    if (e.target !== dialog.current) return; // that of a file picker bubbles
    if (hasInput && !mayLeave()) e.preventDefault();
    else hide();
  };
  return (
    <dialog ref={dialog} class="panel" aria-labelledby={titleId} onCancel={onCancel} onClose={hide}
      onPointerDown={onPointerDown} onClick={onClick} onInput={() => setHasInput(true)}>
      <div>
        <div class="row"><h2 id={titleId}>{title}</h2><button type="button" onClick={hide}>{dismiss}</button></div>
        {children}
      </div>
    </dialog>
  );
}

/** The command that does the same as the page. */
export function Command({ text }: { text: string }) {
  const [copied, setCopied] = useState(false);
  const code = useRef<HTMLElement>(null);
  const copy = async () => {
    getSelection()?.selectAllChildren(code.current!);
    try { await navigator.clipboard.writeText(text); } catch { document.execCommand("copy"); } // no clipboard without HTTPS
    setCopied(true);
  };
  return (
    <div class="command">
      <code ref={code}>{text}</code>
      <button type="button" class="quiet" aria-label={`Copy ${text}`} title="Copy" onClick={copy} onBlur={() => setCopied(false)}>{copied ? <><Check /> copied</> : <Copy />}</button>
    </div>
  );
}

/** Quotes a word for a shell where that is needed. */
export function word(text: string): string {
  return /^[\w./:=@%+,-]+$/.test(text) ? text : "'" + text.replaceAll("'", `'\\''`) + "'";
}

/** Sets the title of the browser's tab. */
export function useTitle(title: string) {
  useEffect(() => { document.title = title + " · envoy-control-plane"; }, [title]);
}

export interface Pages { cursor: string; depth: number; open: (cursor: string) => void; back: () => void }

/** Walks through the pages of a list; another filter begins at the first one. The browser's history keeps the place for Back. */
export function usePages(filter: string): Pages {
  const [{ of, trail }, set] = useState<{ of?: string; trail: string[] }>({ trail: [] });
  const key = "pages " + filter;
  const now: string[] = of === filter ? trail : history.state?.[key] ?? [];
  const turn = (cursors: string[]) => {
    history.replaceState({ ...history.state, [key]: cursors }, "");
    set({ of: filter, trail: cursors });
  };
  return { cursor: now.at(-1) ?? "", depth: now.length, open: (cursor) => turn([...now, cursor]), back: () => turn(now.slice(0, -1)) };
}

export function Pager({ pages, next }: { pages: Pages; next?: string }) {
  if (!next && !pages.depth) return null;
  return (
    <div class="actions">
      <button type="button" disabled={!pages.depth} onClick={pages.back}>Previous</button>
      <span>Page {pages.depth + 1}</span>
      <button type="button" disabled={!next} onClick={() => pages.open(next!)}>Next</button>
    </div>
  );
}
