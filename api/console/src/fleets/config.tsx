// The configuration as people think of it: listeners, below each its routes, their clusters, and their endpoints.
import { useState } from "preact/hooks";
import { mayChange, path, query } from "../client/api";
import { address } from "../services/assignment";
import { isGenerated } from "./document";
import { GetStarted } from "./documents";
import { useData } from "../client/live";
import { Badge, Command, count, Pager, Trouble, usePages, word } from "../components/parts";
import { link, parameters, setParameter } from "../client/route";
import type { DocumentList, Fleet, Resource, ResourceList, Revision } from "../wire";
import { toYAML } from "../components/yaml";

// So many resources beside each other are shown open.
const fewSiblings = 3;

/** The cluster of the control plane itself. Each proxy's bootstrap defines it, so no fleet has it. */
const controlPlaneCluster = "envoy_control_plane";

interface Place { tenant: string; fleet: string; hasDocuments: boolean }
interface Reference { type: string; name: string }

export function Configuration({ tenant, fleet }: { tenant: string; fleet: Fleet }) {
  const base = path("tenants", tenant, "fleets", fleet.name);
  const { data: revision } = useData<Revision>(fleet.revision ? `${base}/revisions/${fleet.revision}` : "");
  const types = Object.keys(revision?.resources ?? {});
  const type = parameters.value.get("type") ?? (types.includes("listener") || !types.length ? "listener" : types[0]!);
  const pages = usePages(type);
  const { data, error } = useData<ResourceList>(query(base + "/resources", { type, limit: 50, cursor: pages.cursor }), { fleet: fleet.name });
  // In a fleet without documents, names that look generated are ordinary names.
  const { data: documents } = useData<DocumentList>(base + "/documents?limit=1", { fleet: fleet.name, kinds: /^revision_/ });
  const place = { tenant, fleet: fleet.name, hasDocuments: !!documents?.items.length };
  return (
    <section aria-label="Configuration">
      <div class="row filters">
        {types.map((t) => (
          <button key={t} type="button" aria-pressed={t === type} onClick={() => setParameter("type", t)}>{t} <small>{revision!.resources![t]}</small></button>
        ))}
      </div>
      <Trouble error={error} />
      {data && !data.items.length && <GetStarted tenant={tenant} fleet={fleet.name} title="No resources yet" />}
      <ul class="tree">
        {data?.items.map((r) => <Node key={r.name} place={place} resource={r} open={data.items.length <= fewSiblings} />)}
      </ul>
      <Pager pages={pages} next={data?.next} />
      <Command text={`ecpctl get resources --fleet ${word(fleet.name)} -o yaml`} />
    </section>
  );
}

/** A resource with what it refers to below it. */
function Node({ place, resource, open }: { place: Place; resource: Resource; open?: boolean }) {
  const [text, setText] = useState("");
  const [shown, setShown] = useState(open ?? false);
  const below = references(resource);
  const staged = resource.type !== "endpoints";
  const generated = place.hasDocuments && isGenerated(resource);
  return (
    <li>
      <details open={shown} onToggle={(e) => setShown(e.currentTarget.open)}>
        <summary>{resource.type} <b>{resource.name}</b> <small>{about(resource)}</small>{generated && <> <small class="tag">generated, read-only</small></>}</summary>
        {shown && (
          <>
            <div class="actions">
              {["yaml", "json"].map((form) => (
                <button key={form} type="button" aria-pressed={text === form} onClick={() => setText(text === form ? "" : form)}>{form.toUpperCase()}</button>
              ))}
              {!staged && <a class="button" href={link(place.tenant, "services", resource.name)}>History</a>}
              {generated && <a class="button" href={link(place.tenant, "fleets", place.fleet, "documents")}>See documents</a>}
              {staged && !generated && mayChange(place.tenant, place.fleet) && [["edit", "Edit"], ["remove", "Remove"]].map(([what, title]) => (
                <a key={what} class="button" href={`${link(place.tenant, "fleets", place.fleet, "change")}?${what}=${encodeURIComponent(resource.type + "/" + resource.name)}`}>{title}</a>
              ))}
            </div>
            {text && <pre tabIndex={0}>{text === "yaml" ? toYAML(resource.resource) : JSON.stringify(resource.resource, null, 2)}</pre>}
            {below.length > 0 && <Below place={place} references={below} />}
          </>
        )}
      </details>
    </li>
  );
}

function Below({ place, references }: { place: Place; references: Reference[] }) {
  const [most, setMost] = useState(20);
  return (
    <ul>
      {references.slice(0, most).map((r) => <Linked key={r.type + r.name} place={place} to={r} open={references.length <= fewSiblings} />)}
      {references.length > most && <li><button type="button" onClick={() => setMost(references.length)}>Show all {count(references.length, "reference")}</button></li>}
    </ul>
  );
}

/** What a reference leads to, or that it leads nowhere. */
function Linked({ place, to, open }: { place: Place; to: Reference; open: boolean }) {
  const url = to.type === "endpoints" ? path("tenants", place.tenant, "endpoints", to.name)
    : path("tenants", place.tenant, "fleets", place.fleet, "resources", to.type, to.name);
  const { data, error } = useData<Resource>(url, { fleet: place.fleet });
  if (error?.status === 404 && to.type === "cluster") return <li>cluster <b>{to.name}</b> <Badge state="absent">does not exist</Badge> <small>unless the proxies' bootstrap defines it</small></li>;
  if (error?.status === 404) return <li>{to.type} <b>{to.name}</b> <Badge state="absent">does not exist</Badge></li>;
  if (!data) return <li>{to.type} <b>{to.name}</b><Trouble error={error} /></li>;
  return <Node place={place} resource={{ ...data, ...to }} open={open} />;
}

/** Returns the resources that one names: routes, clusters and endpoints. */
function references({ type, name, resource }: Resource): Reference[] {
  if (type === "endpoints") return [];
  const found = new Map<string, Reference>();
  const add = (kind: string, to: unknown) => { if (typeof to === "string" && to) found.set(kind + "/" + to, { type: kind, name: to }); };
  const cluster = resource as { type?: string; eds_cluster_config?: { service_name?: string } };
  if (type === "cluster") {
    if (cluster.type === "EDS") add("endpoints", cluster.eds_cluster_config?.service_name || name);
    return [...found.values()];
  }
  const walk = (value: unknown) => {
    if (!value || typeof value !== "object") return;
    for (const [key, member] of Object.entries(value)) {
      if (key === "cluster_name" && member === controlPlaneCluster) continue;
      if (key === "route_config_name") add("route", member);
      else if (key === "cluster" || key === "cluster_name") add("cluster", member);
      else if (key === "weighted_clusters") for (const c of (member as { clusters?: { name?: string }[] }).clusters ?? []) add("cluster", c.name);
      else walk(member);
    }
  };
  walk(resource);
  return [...found.values()];
}

/** Says in a few words what a resource does. */
function about({ type, resource }: Resource): string {
  const r = resource as any;
  const all: any[] = (type === "endpoints" ? r.endpoints : r.load_assignment?.endpoints) ?? [];
  const endpoints = all.flatMap((e) => e.lb_endpoints ?? []).map((e) => address(e.endpoint?.address) + (e.health_status ? ` (${String(e.health_status).toLowerCase()})` : ""));
  const some = (texts: string[]) => texts.slice(0, 4).join(", ") + (texts.length > 4 ? ` and ${texts.length - 4} more` : "");
  switch (type) {
    case "listener": return address(r.address);
    case "route": return some((r.virtual_hosts ?? []).flatMap((h: any) => h.domains ?? []));
    case "cluster": return [r.type ?? "", some(endpoints)].filter(Boolean).join(", ");
    case "endpoints": return some(endpoints) || "no endpoints";
  }
  return "";
}
