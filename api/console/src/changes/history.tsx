// The revisions of a fleet: what each changed, what two differ in, and the way back.
import { mayChange, path, query, send } from "../client/api";
import { allChanges, Changes, summary } from "../components/diff";
import { showFindings } from "../components/findings";
import { useData } from "../client/live";
import { Ago, Button, Command, count, Pager, Trouble, usePages, withoutOverrides, word } from "../components/parts";
import { go, link, parameters, setParameter } from "../client/route";
import { Table } from "../components/table";
import type { Changed, Diff, Fleet, RevisionList } from "../wire";

export function History({ tenant, fleet }: { tenant: string; fleet: Fleet }) {
  const base = path("tenants", tenant, "fleets", fleet.name);
  const pages = usePages("");
  const { data, error } = useData<RevisionList>(query(base + "/revisions", { limit: 50, cursor: pages.cursor }), { fleet: fleet.name });
  const to = Number(parameters.value.get("to")), from = Number(parameters.value.get("from"));
  const here = link(tenant, "fleets", fleet.name, "history");
  return (
    <section aria-label="History">
      {to > 0 && <Comparison key={`${from}-${to}`} tenant={tenant} fleet={fleet} from={from} to={to} />}
      <Trouble error={error} />
      {data && (
        <Table>
          <thead><tr><th>Revision</th><th>When</th><th>By</th><th>Message</th><th>Changes</th><th>Action</th></tr></thead>
          <tbody>
            {data.items.map((r) => (
              <tr key={r.revision} class={r.revision === to ? "chosen" : ""}>
                <td><a href={`${here}?from=${r.revision - 1}&to=${r.revision}`}>{r.revision}</a>{r.revision === fleet.stable && <small> stable</small>}</td>
                <td><Ago at={r.at} /></td>
                <td>{r.by}</td>
                <td>{r.message ? withoutOverrides(r.message) : <small>–</small>}{r.rollback_of ? <small> (rollback to {r.rollback_of})</small> : null}{r.revert_of ? <small> (revert of {r.revert_of})</small> : null}</td>
                <td>{summary(r)}</td>
                <td>{r.revision !== fleet.revision && <a href={`${here}?from=${fleet.revision}&to=${r.revision}`}>roll back to {r.revision}</a>}</td>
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

function Comparison({ tenant, fleet, from, to }: { tenant: string; fleet: Fleet; from: number; to: number }) {
  const base = path("tenants", tenant, "fleets", fleet.name);
  const { data, error } = useData<Diff>(query(`${base}/revisions/${to}/diff`, { content: true }) + `&from=${from}`, { once: true });
  const back = async () => {
    showFindings(await send<Changed>("POST", base + "/rollback", { to, expect_revision: fleet.revision, message: `roll back to revision ${to}` }));
    go(link(tenant, "fleets", fleet.name));
  };
  const number = (name: string, value: number) => (
    <input type="number" min={name === "to" ? 1 : 0} max={fleet.revision} value={value} aria-label={name} onChange={(e) => setParameter(name, e.currentTarget.value || "0")} />
  );
  return (
    <div class="card">
      <div class="row">
        <h2>From revision {number("from", from)} to {number("to", to)}</h2>
        {data && <small>{data.documents && count(data.documents.length, "document") + ", "}{count(data.changed.length, "resource")}</small>}
        {data?.documents && <a href={query(link(tenant, "fleets", fleet.name, "documents"), { revision: to })}>Documents at revision {to}</a>}
      </div>
      <Trouble error={error} />
      {data && <Changes changed={data.changed} documents={data.documents} />}
      {from === fleet.revision && to !== from && mayChange(tenant, fleet.name) && data && allChanges(data).length > 0 && (
        <>
          <div class="actions"><Button kind="main" work={back}>Roll back to revision {to}</Button></div>
          <Command text={`ecpctl rollback --fleet ${word(fleet.name)} --to ${to} --wait`} />
        </>
      )}
    </div>
  );
}
