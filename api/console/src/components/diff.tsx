// What differs between two resources, line by line.
import { useMemo, useState } from "preact/hooks";
import { isGenerated } from "../fleets/document";
import { endpointsOf } from "../services/assignment";
import { compare, type Line } from "./compare";
import { Badge, count, few } from "./parts";
import type { Change, Diff, FieldError } from "../wire";
import { toYAML } from "./yaml";

/** The changed Envoy resources and, separately, the changed documents. */
type Differences = Pick<Diff, "changed" | "documents">;

const context = 3;

/** Returns all changes, documents first. */
export function allChanges({ documents, changed }: Partial<Differences>): Change[] { return [...documents ?? [], ...changed ?? []]; }

/** Leaves out the generated resources, which only repeat what the documents say. */
export function writtenChanges(differences: Partial<Differences>): Change[] {
  return allChanges(differences).filter((c) => !differences.documents?.length || !isGenerated(c));
}

/** Names the first few changes. */
export function summary(differences: Partial<Differences>): string {
  const written = writtenChanges(differences);
  return written.length ? few(written.map((c) => (c.type === "document" ? `${c.op} ${c.name}` : `${c.op} ${c.type} ${c.name}`))) : "";
}

/** Shows the diff of each change, documents first. The resources generated from them are collapsed, and so is each diff if folded is set. */
export function Changes({ changed, documents, folded = false }: Differences & { folded?: boolean }) {
  const [open, setOpen] = useState(false);
  const generated = documents?.length ? changed.filter(isGenerated) : [];
  const written = writtenChanges({ changed, documents });
  if (!written.length) return <p>No differences.</p>;
  return (
    <div class="changes">
      <ChangeList changes={written} expanded={!folded} />
      {generated.length > 0 && (
        <details open={open} onToggle={(e) => setOpen(e.currentTarget.open)}>
          <summary>{count(generated.length, "generated Envoy resource")}</summary>
          {open && <ChangeList changes={generated} expanded />}
        </details>
      )}
    </div>
  );
}

/** Names the listeners whose connections a change closes, as a further sentence of a paragraph. */
export function Draining({ listeners }: { listeners: string[] }) {
  if (!listeners.length) return null;
  return <> Connections on {listeners.length === 1 ? "listener" : "listeners"} <b>{listeners.join(", ")}</b> will be drained.</>;
}

/** The warnings and notes of a dry run. */
export function Remarks({ warnings = [], notices = [] }: { warnings?: FieldError[]; notices?: FieldError[] }) {
  const list = (title: string, state: string, all: FieldError[]) => all.map((m) => (
    <p class="detail"><Badge state={state}>{title}{m.line && `, line ${m.line}`}</Badge> {m.path && <code>{m.path}</code>} {m.detail}</p>
  ));
  return <>{list("Warning", "absent", warnings)}{list("Note", "", notices)}</>;
}

function ChangeList({ changes, expanded }: { changes: Change[]; expanded: boolean }) {
  const [shown, setShown] = useState(20);
  return (
    <>
      {changes.slice(0, shown).map((c) => <OneChange key={`${c.type}/${c.name} ${expanded}`} change={c} expanded={expanded} />)}
      {changes.length > shown && (
        <button type="button" onClick={() => setShown(shown + 100)}>Show more ({count(changes.length, "change")} in total)</button>
      )}
    </>
  );
}

function OneChange({ change, expanded }: { change: Change; expanded: boolean }) {
  const [open, setOpen] = useState(expanded);
  const text = (value: unknown) => (value === undefined ? [] : toYAML(value).trimEnd().split("\n"));
  const lines = useMemo(() => open && compare(text(change.before), text(change.after)), [change, open]);
  if (change.omitted) return <p>{change.op} {change.type} <b>{change.name}</b>: too large to display</p>;
  return (
    <details open={open} onToggle={(e) => setOpen(e.currentTarget.open)}>
      <summary><span class={`op ${change.op}`}>{change.op}</span> {change.type} <b>{change.name}</b>{change.type === "endpoints" && addresses(change)}</summary>
      {lines && <Lines lines={lines} />}
    </details>
  );
}

/** Names the addresses that a change of endpoints adds and removes. */
function addresses({ before, after }: Change): string {
  const of = (resource: unknown) => new Set(resource ? endpointsOf(resource).map((e) => e.address) : []);
  const only = (verb: string, these: Set<string>, others: Set<string>) => {
    const found = [...these].filter((address) => !others.has(address));
    return found.length ? [`${verb} ${few(found)}`] : [];
  };
  const parts = [...only("adds", of(after), of(before)), ...only("removes", of(before), of(after))];
  return parts.length ? ": " + parts.join("; ") : "";
}

/** The difference between two texts. same is shown if there is none. */
export function TextDiff({ before, after, same }: { before: string; after: string; same: string }) {
  const lines = useMemo(() => compare(before.trimEnd().split("\n"), after.trimEnd().split("\n")), [before, after]);
  return lines.some((line) => line.sign !== " ") ? <Lines lines={lines} /> : <p>{same}</p>;
}

function Lines({ lines }: { lines: Line[] }) {
  const near = new Set<number>();
  lines.forEach((l, i) => { if (l.sign !== " ") for (let n = i - context; n <= i + context; n++) near.add(n); });
  const rows = lines.flatMap((l, i) => {
    if (near.has(i)) return [<span key={i} class={{ "+": "plus", "-": "minus", " ": "" }[l.sign]}>{l.sign} {l.text + "\n"}</span>];
    return near.has(i - 1) || i === 0 ? [<span key={i} class="gap">{"  …\n"}</span>] : [];
  });
  return <pre class="diff">{rows}</pre>;
}
