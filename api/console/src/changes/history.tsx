// The revisions of a fleet: what each changed, what became of it, and how to undo it.
import { useEffect, useRef, useState } from "preact/hooks";
import { mayChange, path, query } from "../client/api";
import { summary } from "../components/diff";
import { useData } from "../client/live";
import { Ago, Badge, Command, Pager, Trouble, usePages, withoutOverrides, word } from "../components/parts";
import { link, parameters, setParameter } from "../client/route";
import { Table } from "../components/table";
import { Done, type Reverted } from "./done";
import { type Outcome, outcomeOf } from "./outcome";
import { comparisonUrl, readComparison } from "./reads";
import { RevertDialog, type Undoable } from "./revert";
import { ChangeSummary } from "./summary";
import type { ComponentChildren } from "preact";
import type { Fleet, Revision, RevisionList, RolloutList } from "../wire";

export function History({ tenant, fleet }: { tenant: string; fleet: Fleet }) {
  const base = path("tenants", tenant, "fleets", fleet.name);
  const pages = usePages("");
  const { data, error } = useData<RevisionList>(query(base + "/revisions", { limit: 50, cursor: pages.cursor, outcomes: true }), { fleet: fleet.name });
  const rollouts = useData<RolloutList>(base + "/rollouts?limit=50", { fleet: fleet.name });
  const [undoing, setUndoing] = useState<Undoable>();
  const [result, setResult] = useState<Reverted>();
  const to = Number(parameters.value.get("to")), from = Number(parameters.value.get("from"));
  const here = link(tenant, "fleets", fleet.name, "history");
  const loaded = rollouts.data || rollouts.error ? data : undefined; // without the rollouts, a failed revision may look like a target
  const outcomes = new Map(loaded?.items.map((r) => [r.revision, outcomeOf(fleet, r, rollouts.data?.items ?? [])]));

  const flags = `--fleet ${word(fleet.name)} --tenant ${word(tenant)}`;
  const rollbackTo = (n: number): Undoable => ({ kind: "revision", name: String(n + 1), revert_to: n, revert: `ecpctl rollback --to ${n} ${flags}` });
  const isTarget = (n: number) => n > 0 && n < fleet.revision && !outcomes.get(n)?.failed;
  const revertButton = (n: number) => {
    const repairsFailure = [...outcomes.values()].some((o) => o.failed && o.undoneBy === n); // its revert would bring the failure back
    if (n < 2 || outcomes.get(n)?.gone || repairsFailure) return null;
    const fallback = isTarget(n - 1) ? rollbackTo(n - 1) : undefined;
    return offer(`Revert ${n}`, { ...fallback, kind: "revision", name: String(n), revert_only: `ecpctl revert ${n} ${flags}` });
  };
  const rollbackButton = (n: number) => isTarget(n) && offer(`Roll back to ${n}`, rollbackTo(n));
  const offer = (text: string, change: Undoable) => <button type="button" aria-haspopup="dialog" onClick={() => setUndoing(change)}>{text}</button>;
  const finish = (outcome: Reverted) => {
    setUndoing(undefined);
    setResult(outcome);
  };
  const operator = mayChange(tenant, fleet.name);
  return (
    <section aria-label="History" class="history">
      {result && <Done tenant={tenant} fleet={fleet.name} outcome={result} dismiss={() => setResult(undefined)} />}
      {undoing && <RevertDialog tenant={tenant} fleet={fleet.name} change={undoing} close={() => setUndoing(undefined)} done={finish} />}
      {to > 0 && (
        <Comparison tenant={tenant} fleet={fleet} from={from} to={to}>
          {operator && loaded && <>{from === to - 1 && revertButton(to)}{rollbackButton(to)}</>}
        </Comparison>
      )}
      <Trouble error={error ?? rollouts.error} />
      {loaded && (
        <Table>
          <thead><tr><th>Revision</th><th>Change</th><th>By</th><th>Outcome</th>{operator && <th>Actions</th>}</tr></thead>
          <tbody>
            {loaded.items.map((r) => (
              <tr key={r.revision} class={r.revision === to ? "chosen" : ""}>
                <td><a href={`${here}?from=${r.revision - 1}&to=${r.revision}`} aria-label={`Revision ${r.revision}`}>{r.revision}</a>{r.revision === fleet.revision && <> <small class="tag">current</small></>}</td>
                <td>
                  {withoutOverrides(r.message)}<UndoNote of={r} />
                  <div class="hint">{summary(r)}</div>
                  <div class="failure">{withoutOverrides(outcomes.get(r.revision)!.reason ?? "")}</div>
                </td>
                <td>{r.by}<div class="hint"><Ago at={r.at} /></div></td>
                <td><OutcomeView outcome={outcomes.get(r.revision)!} /></td>
                {operator && <td><div class="actions">{revertButton(r.revision)}{rollbackButton(r.revision)}</div></td>}
              </tr>
            ))}
          </tbody>
        </Table>
      )}
      <Pager pages={pages} next={data?.next} />
      <Command text={`ecpctl get revisions --fleet ${word(fleet.name)}`} />
    </section>
  );
}

function OutcomeView({ outcome: { state, text, note } }: { outcome: Outcome }) {
  return (
    <div class="outcome">
      <Badge state={state}>{text}</Badge>
      {note && <small>{note}</small>}
    </div>
  );
}

/** Says what a revert or a rollback refers to, unless its message does, as the default messages do. */
function UndoNote({ of: { message, rollback_of, revert_of } }: { of: Revision }) {
  const other = rollback_of || revert_of;
  if (!other || message.endsWith(`revision ${other}`)) return null;
  return <small> ({rollback_of ? "rollback to" : "revert of"} {other})</small>;
}

/** children are the buttons that undo a change. */
function Comparison({ tenant, fleet, from, to, children }: { tenant: string; fleet: Fleet; from: number; to: number; children: ComponentChildren }) {
  const { data, error } = useData(comparisonUrl(path("tenants", tenant, "fleets", fleet.name), from, to), { once: true, read: readComparison });
  const heading = useRef<HTMLHeadingElement>(null);
  useEffect(() => { // the link that has opened it can be far below
    if (!heading.current?.contains(document.activeElement)) heading.current?.focus();
  }, [from, to]);
  const number = (name: string, value: number) => (
    <input type="number" min={name === "to" ? 1 : 0} max={fleet.revision} value={value} aria-label={name} onChange={(e) => setParameter(name, e.currentTarget.value || "0")} />
  );
  return (
    <div class="card">
      <div class="row">
        <h2 ref={heading} tabIndex={-1}>From revision {number("from", from)} to {number("to", to)}</h2>
        {data?.preview.documents && <a href={query(link(tenant, "fleets", fleet.name, "documents"), { revision: to })}>Documents at revision {to}</a>}
        <div class="actions">{children}</div>
      </div>
      <Trouble error={error} />
      {data && <ChangeSummary key={`${from}-${to}`} {...data} />}
    </div>
  );
}
