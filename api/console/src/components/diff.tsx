// What differs between two resources, line by line.
import { useMemo, useState } from "preact/hooks";
import { isGenerated } from "../fleets/document";
import { Badge, count, few } from "./parts";
import type { Change, Diff, FieldError } from "../wire";
import { toYAML } from "./yaml";

/** The changed Envoy resources and, separately, the changed documents. */
type Differences = Pick<Diff, "changed" | "documents">;

type Line = { sign: " " | "+" | "-"; text: string };

const context = 3;
const mostCells = 4_000_000;

/** Returns the lines of both texts, those that they share once. */
export function compare(before: string[], after: string[]): Line[] {
  let start = 0, end = 0;
  while (start < before.length && start < after.length && before[start] === after[start]) start++;
  while (end < before.length - start && end < after.length - start && before.at(-1 - end) === after.at(-1 - end)) end++;
  const a = before.slice(start, before.length - end), b = after.slice(start, after.length - end);
  const same = (text: string): Line => ({ sign: " ", text });
  return [...before.slice(0, start).map(same), ...middle(a, b), ...before.slice(before.length - end).map(same)];
}

// The longest common subsequence; of texts that differ in very many lines, none.
function middle(a: string[], b: string[]): Line[] {
  const width = b.length + 1, out: Line[] = [];
  let i = 0, j = 0;
  if (a.length * b.length <= mostCells) {
    const longest = new Uint32Array((a.length + 1) * width);
    for (let y = a.length - 1; y >= 0; y--) {
      for (let x = b.length - 1; x >= 0; x--) {
        longest[y * width + x] = a[y] === b[x] ? longest[(y + 1) * width + x + 1]! + 1 : Math.max(longest[(y + 1) * width + x]!, longest[y * width + x + 1]!);
      }
    }
    while (i < a.length && j < b.length) {
      if (a[i] === b[j]) { out.push({ sign: " ", text: a[i++]! }); j++; }
      else if (longest[(i + 1) * width + j]! >= longest[i * width + j + 1]!) out.push({ sign: "-", text: a[i++]! });
      else out.push({ sign: "+", text: b[j++]! });
    }
  }
  while (i < a.length) out.push({ sign: "-", text: a[i++]! });
  while (j < b.length) out.push({ sign: "+", text: b[j++]! });
  return out;
}

/** Returns all changes, documents first. */
export function allChanges({ documents, changed }: Partial<Differences>): Change[] { return [...documents ?? [], ...changed ?? []]; }

/** Names the first few changes. Generated resources only repeat what the documents say, so they are left out. */
export function summary(differences: Partial<Differences>): string {
  const written = allChanges(differences).filter((c) => !differences.documents?.length || !isGenerated(c));
  return written.length ? few(written.map((c) => (c.type === "document" ? `${c.op} ${c.name}` : `${c.op} ${c.type} ${c.name}`))) : "";
}

/** Shows the diff of each change, documents first. The resources generated from them are collapsed. */
export function Changes({ changed, documents }: Differences) {
  const [open, setOpen] = useState(false);
  const generated = documents?.length ? changed.filter(isGenerated) : [];
  const written = documents?.length ? [...documents, ...changed.filter((c) => !isGenerated(c))] : changed;
  if (!written.length) return <p>No differences.</p>;
  return (
    <>
      <ChangeList changes={written} />
      {generated.length > 0 && (
        <details open={open} onToggle={(e) => setOpen(e.currentTarget.open)}>
          <summary>{count(generated.length, "generated Envoy resource")}</summary>
          {open && <ChangeList changes={generated} />}
        </details>
      )}
    </>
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

function ChangeList({ changes }: { changes: Change[] }) {
  const [shown, setShown] = useState(20);
  return (
    <div class="changes">
      {changes.slice(0, shown).map((c) => <OneChange key={c.type + "/" + c.name} change={c} />)}
      {changes.length > shown && (
        <button type="button" onClick={() => setShown(shown + 100)}>Show more ({count(changes.length, "change")} in total)</button>
      )}
    </div>
  );
}

function OneChange({ change }: { change: Change }) {
  const text = (value: unknown) => (value === undefined ? [] : toYAML(value).trimEnd().split("\n"));
  const lines = useMemo(() => compare(text(change.before), text(change.after)), [change]);
  if (change.omitted) return <p>{change.op} {change.type} <b>{change.name}</b>: too large to display</p>;
  return (
    <details open>
      <summary><span class={`op ${change.op}`}>{change.op}</span> {change.type} <b>{change.name}</b></summary>
      <Lines lines={lines} />
    </details>
  );
}

function Lines({ lines }: { lines: Line[] }) {
  const near = new Set<number>();
  lines.forEach((l, i) => { if (l.sign !== " ") for (let n = i - context; n <= i + context; n++) near.add(n); });
  const rows = lines.flatMap((l, i) => {
    if (near.has(i)) return [<span key={i} class={{ "+": "plus", "-": "minus", " ": "" }[l.sign]}>{l.sign} {l.text + "\n"}</span>];
    return near.has(i - 1) || i === 0 ? [<span key={i} class="gap">{"  …\n"}</span>] : [];
  });
  return <pre class="diff" tabIndex={0}>{rows}</pre>;
}
