// One service: its endpoints, who uses them, and what they were.
import { useState } from "preact/hooks";
import { mayChange, path } from "../client/api";
import { endpointsOf } from "./assignment";
import { isEditable } from "./edit";
import { GoBack } from "../components/back";
import { Unhealthy } from "../fleets/backends";
import { isSame } from "../components/compare";
import { Changes } from "../components/diff";
import { useData } from "../client/live";
import { backendName } from "../fleets/names";
import { Ago, Badge, Command, count, Trouble, useTitle, word } from "../components/parts";
import { link, parameters, setParameter } from "../client/route";
import { Rows } from "../components/rows";
import { Uses } from "../components/uses";
import type { Endpoints, EndpointsPart, PastEndpoints, PastEndpointsList } from "../wire";
import { toYAML } from "../components/yaml";

const kinds = /^endpoints_/;

/** Stands for the present content where others have a number. */
const present = "now";

export function ServicePage({ tenant, name }: { tenant: string; name: string }) {
  useTitle(`${name} · Services`);
  const base = path("tenants", tenant, "endpoints", name);
  const { data: now, error, reload } = useData<Endpoints>(base, { kinds, every: 10_000 });
  const { data, error: lost, reload: reloadPast } = useData<PastEndpointsList>(base + "/history", { kinds });
  const past = data?.items ?? [];
  const found = [...new Set(now?.parts?.map((p) => p.source))].filter(Boolean).sort(); // a source can have several parts
  const overridden = now?.parts?.some((p) => p.aside && !p.duplicate);
  const deleted = error?.status === 404 && past.length > 0;
  const back = parameters.value.get("back"), from = parameters.value.get("from"), to = parameters.value.get("to");
  const replaced = found.length ? undefined : now; // an earlier content never takes the place of what sources find
  const compare = (a: string, b: string, now?: Endpoints, folded = false) => <Difference base={base} name={name} now={now} from={a} to={b} folded={folded} />;
  return (
    <main>
      <div class="row">
        <h1>{name}</h1>
        {deleted && <Badge state="absent">deleted</Badge>}
        {now && isEditable(now) && mayChange(tenant) && <div class="actions"><a class="button main" href={link(tenant, "services", name, "edit")}>Edit endpoints</a></div>}
      </div>
      {!deleted && <Trouble error={error ?? lost} />}
      {(now || deleted) && (
        <dl class="facts">
          {now && <><dt>Last change</dt><dd><Ago at={now.at} /> by {now.by}</dd></>}
          <dt>Used by</dt><dd><Uses tenant={tenant} of={{ endpoints: name }} /></dd>
          {found.length > 0 && (
            <>
              <dt>Sources</dt>
              <dd>
                {found.map((source) => <div key={source}><SourceLink tenant={tenant} name={source} /></div>)}
                {overridden && <>Manual endpoints override the discovered ones until you run <code>ecpctl endpoints delete {word(name)}</code></>}
              </dd>
            </>
          )}
        </dl>
      )}
      {back && <GoBack base={base} kind="endpoints" name={name} to={Number(back)} sources={found} done={() => { reload(); reloadPast(); }}>{compare(present, back, replaced, true)}</GoBack>}
      {now?.unhealthy_hosts?.map((h) => (
        <p class="detail"><code>{h.address}</code> in fleet {h.fleet}, cluster {backendName(h.cluster)}: <Unhealthy tenant={tenant} report={h} /></p>
      ))}
      {now && <Content tenant={tenant} resource={now.resource} parts={found.length ? now.parts : undefined} />}
      {from && to && (
        <section class="card" aria-label="Diff">
          <div class="row">
            <h2>From</h2><Choice name="from" value={from} past={past} /><h2>to</h2><Choice name="to" value={to} past={past} />
          </div>
          {compare(from, to, now)}
        </section>
      )}
      {past.length > 0 && <Past tenant={tenant} name={name} past={past} />}
      <Command text={`ecpctl endpoints history ${word(name)}`} />
    </main>
  );
}

function SourceLink({ tenant, name }: { tenant: string; name: string }) { return <a href={link(tenant, "sources", name)}>{name}</a>; }

function Content({ tenant, resource, parts }: { tenant: string; resource: unknown; parts?: EndpointsPart[] }) {
  const [open, setOpen] = useState(false);
  const all = endpointsOf(resource);
  const sources = parts?.flatMap((p) => (p.aside ? [] : p.addresses.map(() => p.source))); // in the order of the endpoints
  return (
    <section aria-label="Endpoints">
      <h2>{all.length ? count(all.length, "endpoint") : <Badge state="absent">no endpoints</Badge>}</h2>
      <Rows all={all} head={<><th>Address</th><th>Health</th><th>Weight</th>{parts && <th>Source</th>}<th>Priority</th><th>Locality</th></>}>
        {(e, i) => (
          <tr key={i}>
            <td>{e.address}</td><td>{e.health || "–"}</td><td>{e.weight || "–"}</td>
            {sources && <td>{sources[i] ? <SourceLink tenant={tenant} name={sources[i]} /> : "manual"}</td>}
            <td>{e.priority}</td><td>{e.place || "–"}</td>
          </tr>
        )}
      </Rows>
      <details onToggle={(e) => setOpen(e.currentTarget.open)}><summary>YAML</summary>{open && <pre tabIndex={0}>{toYAML(resource)}</pre>}</details>
    </section>
  );
}

function Past({ tenant, name, past }: { tenant: string; name: string; past: PastEndpoints[] }) {
  const here = link(tenant, "services", name);
  return (
    <section aria-label="Previous versions">
      <h2>Previous versions</h2>
      <Rows all={past} head={<><th>Version</th><th>Endpoints</th><th>Created</th><th>Replaced</th><th>Diff</th><th>Action</th></>}>
        {(p, i) => (
          <tr key={p.n}>
            <td>{p.n}</td>
            <td>{p.endpoints || <Badge state="absent">none</Badge>}</td>
            <td><Ago at={p.at} /> by {p.by}</td>
            <td><Ago at={p.until} /></td>
            <td><a href={`${here}?from=${p.n}&to=${past[i - 1]?.n ?? present}`}>compare with next</a></td>
            <td>{mayChange(tenant) && <a href={`${here}?back=${p.n}`}>roll back to {p.n}</a>}</td>
          </tr>
        )}
      </Rows>
    </section>
  );
}

function Choice({ name, value, past }: { name: string; value: string; past: PastEndpoints[] }) {
  return (
    <select aria-label={name} value={value} onChange={(e) => setParameter(name, e.currentTarget.value)}>
      <option value={present}>current version</option>
      {past.map((p) => <option key={p.n} value={p.n}>version {p.n}</option>)}
    </select>
  );
}

/** What differs between two contents, each by its number. */
function Difference({ base, name, now, from, to, folded }: { base: string; name: string; now?: Endpoints; from: string; to: string; folded: boolean }) {
  const url = (n: string) => (n === present ? "" : `${base}/history?n=${encodeURIComponent(n)}`);
  const a = useData<PastEndpoints>(url(from), { once: true }), b = useData<PastEndpoints>(url(to), { once: true });
  const before = from === present ? now?.resource : a.data?.resource, after = to === present ? now?.resource : b.data?.resource;
  if (a.error || b.error) return <Trouble error={a.error ?? b.error} />;
  if (from !== present && !a.data || to !== present && !b.data) return null;
  const op = before === undefined ? "added" : after === undefined ? "removed" : "updated";
  return <Changes changed={isSame(before, after) ? [] : [{ op, type: "endpoints", name, before, after }]} folded={folded} />;
}
