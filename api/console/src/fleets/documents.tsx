// The Gateway API documents of a fleet, with their conditions.
import { ChevronRight } from "lucide-preact";
import { useMemo, useRef } from "preact/hooks";
import { collect, mayChange, path, query, type List } from "../client/api";
import { conditions, documentID, health, hostnames, type ScopedCondition, type GatewayDocument } from "./document";
import { useData } from "../client/live";
import { Badge, Command, count, few, Trouble, word } from "../components/parts";
import { link, parameters, setParameter } from "../client/route";
import { Rows } from "../components/rows";
import { matches, searched, SearchField } from "../components/search";
import type { Fleet } from "../wire";
import { toYAML } from "../components/yaml";

interface Props { tenant: string; fleet: Fleet }

/** The list keeps only this much of each document, because a fleet can have thousands. */
function summarize(d: GatewayDocument) {
  const all = conditions(d);
  return {
    id: documentID(d), kind: d.kind, namespace: d.metadata.namespace, name: d.metadata.name, hostnames: hostnames(d),
    hasStatus: all.length > 0, problems: all.filter((c) => health(c) !== "ok"),
  };
}
type Summary = ReturnType<typeof summarize>;

const read = collect(summarize);

/** Returns the revision in the address, or 0 for the current one. */
function chosenRevision(): number { return Number(parameters.value.get("revision")) || 0; }

/** Reads from one revision, which never changes. The previous result stays on the page while the next one loads. */
function useRevision<T>(url: string, request?: (url: string, signal: AbortSignal) => Promise<T>) {
  const { data, error } = useData<T>(url, { once: true, read: request });
  const last = useRef<T | undefined>(undefined);
  if (data || error) last.current = data;
  return { data: last.current, error };
}

export function Documents({ tenant, fleet }: Props) {
  const chosen = chosenRevision(), id = parameters.value.get("id");
  const here = link(tenant, "fleets", fleet.name, "documents");
  const past = chosen > 0 && chosen < fleet.revision;
  const editable = !past && mayChange(tenant, fleet.name);
  return (
    <section aria-label="Documents">
      {past && <p class="card note"><span>This is revision {chosen}, which is read-only. <a href={query(here, { id: id ?? "" })}>Show the current revision.</a></span></p>}
      {id ? <OneDocument key={`${chosen} ${id}`} tenant={tenant} fleet={fleet} id={id} editable={editable} />
        : <DocumentList tenant={tenant} fleet={fleet} editable={editable} />}
      <Command text={`ecpctl get documents --fleet ${word(fleet.name)}${id ? ` ${word(id)} -o yaml` : ""}${chosen ? ` --revision ${chosen}` : ""}`} />
    </section>
  );
}

function DocumentList({ tenant, fleet, editable }: Props & { editable: boolean }) {
  const chosen = chosenRevision(), revision = chosen || fleet.revision;
  const search = searched(), kind = parameters.value.get("kind") ?? "";
  const url = query(path("tenants", tenant, "fleets", fleet.name, "documents"), { revision, limit: 1000 });
  const { data, error } = useRevision<List<Summary>>(revision ? url : "", read);
  const all = useMemo(() => data?.items.toSorted((a, b) => rank(a) - rank(b)) ?? [], [data]);
  const kinds = [...new Set([...all.map((d) => d.kind), kind])].filter(Boolean).sort();
  const found = all.filter((d) => (!kind || d.kind === kind) && matches(search, d.id, ...d.hostnames, ...d.problems.map(describe)));
  const add = query(link(tenant, "fleets", fleet.name, "change"), { add: "route", gateway: all.find((d) => d.kind === "Gateway")?.id });
  return (
    <>
      <div class="row filters">
        <SearchField label="Search documents" hint="name, namespace, hostname, reason" />
        <select aria-label="Kind" value={kind} onChange={(e) => setParameter("kind", e.currentTarget.value)}>
          <option value="">Any kind</option>
          {kinds.map((k) => <option key={k}>{k}</option>)}
        </select>
        {revision > 0 && (
          <label>Revision <input
            type="number" min={1} max={fleet.revision} defaultValue={revision} key={chosen ? "" : revision}
            onChange={(e) => setParameter("revision", Number(e.currentTarget.value) === fleet.revision ? "" : e.currentTarget.value)}
          /></label>
        )}
        {all.length > 0 && <small role="status">{found.length < all.length && found.length.toLocaleString("en") + " of "}{count(all.length, "document")}</small>}
        {editable && (data || !revision) && <a class="button" href={add}>Add document</a>}
      </div>
      <Trouble error={error} />
      {revision > 0 && !data && !error && <p role="status">Loading documents…</p>}
      {(!revision || data) && !all.length && (chosen ? <p>Revision {chosen} has no documents.</p> : <GetStarted tenant={tenant} fleet={fleet.name} title="No documents yet" />)}
      {all.length > 0 && !found.length && <p class="empty">No matching documents.</p>}
      <Rows all={found} more={!!data?.next} head={<><th>Kind</th><th>Namespace</th><th>Name</th><th>Hostnames</th><th>Conditions</th></>}>
        {(d) => (
          <tr key={d.id}>
            <td>{d.kind}</td>
            <td>{d.namespace ?? "–"}</td>
            <td><a href={query(link(tenant, "fleets", fleet.name, "documents"), { id: d.id, revision: chosen })}>{d.name}</a></td>
            <td class="detail">{few(d.hostnames)}</td>
            <td><Conditions document={d} /></td>
          </tr>
        )}
      </Rows>
    </>
  );
}

/** Documents with problems come first, then Gateways. The rest stay in the order of their IDs. */
function rank(d: Summary): number { return d.problems.length ? 0 : d.kind === "Gateway" ? 1 : 2; }

function describe(c: ScopedCondition): string { return `${c.type} is ${c.status.toLowerCase()}: ${c.reason}`; }

function Conditions({ document: { hasStatus, problems } }: { document: Summary }) {
  if (!problems.length) return hasStatus ? <Badge state="ok">Accepted</Badge> : <>–</>;
  return (
    <div class="problems">
      {problems.slice(0, 3).map((c) => (
        <div><Badge state={health(c)}>{describe(c)}</Badge><small class="reason">{c.message}</small></div>
      ))}
      {problems.length > 3 && <small>and {problems.length - 3} more</small>}
    </div>
  );
}

function OneDocument({ tenant, fleet, id, editable }: Props & { id: string; editable: boolean }) {
  const chosen = chosenRevision();
  const url = query(path("tenants", tenant, "fleets", fleet.name, "documents", id), { revision: chosen || fleet.revision });
  const { data, error } = useRevision<GatewayDocument>(url);
  const change = link(tenant, "fleets", fleet.name, "change");
  return (
    <>
      <div class="row">
        <h2 class="detail"><a href={query(link(tenant, "fleets", fleet.name, "documents"), { revision: chosen })}>All documents</a> <ChevronRight /> {id}</h2>
        {data && editable && (
          <div class="actions">
            <a class="button" href={query(change, { edit: "document/" + id })}>Edit</a>
            <a class="button" href={query(change, { remove: "document/" + id })}>Remove</a>
          </div>
        )}
      </div>
      <Trouble error={error} />
      {data && (
        <>
          <Rows all={conditions(data)} head={<><th>Condition</th><th>Applies to</th><th>Reason</th></>}>
            {(c) => (
              <tr>
                <td><Badge state={health(c)}>{c.type} is {c.status.toLowerCase()}</Badge></td>
                <td>{c.scope || data.kind}</td>
                <td class="detail">{c.reason} {c.message && <small>{c.message}</small>}</td>
              </tr>
            )}
          </Rows>
          <pre tabIndex={0}>{toYAML({ ...data, status: undefined })}</pre>
        </>
      )}
    </>
  );
}

/** The empty state of a fleet. */
export function GetStarted({ tenant, fleet, title }: { tenant: string; fleet: string; title: string }) {
  return (
    <div class="card">
      <h2>{title}</h2>
      <p>
        To serve an application over HTTPS with an automatic certificate, {mayChange(tenant, fleet) && <><a href={link(tenant, "new-site")}>add a site</a>, or </>}
        run <code>ecpctl expose</code> with its hostname and address:
      </p>
      <Command text={`ecpctl expose shop.example.com 10.0.0.5:8080 --fleet ${word(fleet)}`} />
      <p>For more control, write Gateway API documents or Envoy resources in the editor, or apply them with <code>ecpctl apply</code>.</p>
    </div>
  );
}

/** The hint for a fleet whose documents generate other resources since an upgrade. */
export function Retranslation({ tenant, fleet }: Props) {
  return (
    <section class="card note" aria-label="Retranslation">
      <p>
        This version of the control plane generates different Envoy resources from the fleet's documents. Proxies are not affected yet, but the
        next change to a document will include the difference. You can roll it out first, as its own revision.
      </p>
      {mayChange(tenant, fleet.name) && <div class="actions"><a class="button" href={link(tenant, "fleets", fleet.name, "change") + "?retranslate=true"}>Preview retranslation</a></div>}
      <Command text={`ecpctl retranslate --fleet ${word(fleet.name)} --dry-run`} />
    </section>
  );
}
