// The fleets of a tenant, those that need somebody first.
import { path, query } from "../client/api";
import { FleetHealth, MissingMetrics, MissingNodes, rates, severity, useLive } from "../components/health";
import { useData } from "../client/live";
import { backendName } from "./names";
import { Ago, Badge, Command, count, Pager, Trouble, usePages, useTitle } from "../components/parts";
import { Rejections } from "../proxies/proxies";
import { link } from "../client/route";
import { searched, SearchField } from "../components/search";
import { Table } from "../components/table";
import type { Fleet, FleetList, MissingNode, TrafficSummaries, TrafficSummary } from "../wire";

const pageSize = 50;

/** Reports whether a change is on its way to proxies. That it has proved itself is not always an event. */
export function changes(f: Fleet): boolean { return f.state === "Progressing" && f.connected > 0; }

export function Fleets({ tenant }: { tenant: string }) {
  useTitle("Fleets");
  const search = searched(), pages = usePages(search);
  const url = query(path("tenants", tenant, "fleets"), { search, order: "attention", limit: pageSize, cursor: pages.cursor });
  const { data, error } = useData<FleetList>(url, { busy: ({ items }) => items.some(changes) });
  const names = data?.items.slice(0, pageSize).map((f) => f.name).sort() ?? [], base = path("tenants", tenant, "traffic");
  const { data: live, error: noTraffic } = useLive<TrafficSummaries>(names.length ? query(base, { fleets: names.join(",") }) : "");
  const trafficOf = (f: Fleet) => live?.items.find((t) => t.fleet === f.name);
  const fleets = data?.items.toSorted((a, b) => severity(trafficOf(b)?.health) - severity(trafficOf(a)?.health));
  // The node orders fleets by their rollouts, so one with failing traffic can be on any page.
  const { data: troubled } = useLive<TrafficSummaries>(data?.next && !search ? query(base, { unhealthy: true, limit: 20 }) : "");
  const elsewhere = troubled?.items.filter((t) => !names.includes(t.fleet)) ?? [];
  return (
    <main>
      <h1>Fleets</h1>
      {elsewhere.length > 0 && (
        <section class="card attention" aria-label="Traffic problems on other pages">
          <h2>Traffic problems on other pages</h2>
          {elsewhere.map((t) => <p key={t.fleet}><FleetHealth traffic={t} /> <a href={link(tenant, "fleets", t.fleet)}>{t.fleet}</a>: {backendName(t.reason ?? "")}</p>)}
        </section>
      )}
      <Rejections tenant={tenant} />
      <div class="row filters"><SearchField label="Search fleets" hint="name, label=value, state, author" /></div>
      <Trouble error={error} />
      {data?.items.length === 0 && <p class="empty">{search ? "No matching fleets." : <>No fleets yet. Create one with <code>ecpctl expose</code> or <code>ecpctl apply</code>.</>}</p>}
      {noTraffic && <p class="hint">No traffic data: {noTraffic.message}</p>}
      <MissingNodes missing={live?.missing} />
      {fleets && fleets.length > 0 && (
        <Table>
          <thead><tr><th>Fleet</th><th>Traffic</th><th>Rollout</th><th>Proxies</th><th>Revision</th><th>Last change</th></tr></thead>
          <tbody>{fleets.map((f) => <Row key={f.name} tenant={tenant} fleet={f} traffic={trafficOf(f)} missing={live?.missing} />)}</tbody>
        </Table>
      )}
      <MissingMetrics of={live?.items} />
      <Pager pages={pages} next={data?.next} />
      <Command text="ecpctl get fleets" />
    </main>
  );
}

function Row({ tenant, fleet: f, traffic: t, missing }: { tenant: string; fleet: Fleet; traffic?: TrafficSummary; missing?: MissingNode[] }) {
  return (
    <tr>
      <td><a href={link(tenant, "fleets", f.name)}>{f.name}</a></td>
      <td>
        {t ? <FleetHealth traffic={t} missing={missing} /> : "–"} {t && <small class="whole">{rates(t)}</small>}
        {t?.reason && severity(t.health) > 0 && <small class="reason"><a href={link(tenant, "fleets", f.name, "routes")}>{backendName(t.reason)}</a></small>}
      </td>
      <td><FleetState fleet={f} />{f.reason && <small class="reason">{f.reason}</small>}{f.needs_retranslation && <small class="reason">needs retranslation</small>}</td>
      <td>
        <span class="whole">{count(f.connected, "connected", "connected")}</span>
        {f.rejected > 0 && <>, <Badge state="rejected">{f.rejected} rejected</Badge></>}
        {f.proxies > f.connected && <>, <Badge state="disconnected">{f.proxies - f.connected} disconnected</Badge></>}
      </td>
      <td>{f.revision || "none"}{f.stable !== f.revision && <small> (stable: {f.stable || "none"})</small>}</td>
      <td>{f.changed && <><Ago at={f.changed.at} /> by {f.changed.by}{f.changed.message && `: ${f.changed.message}`}</>}</td>
    </tr>
  );
}

/** The state of the latest rollout, which says nothing about traffic. It is shown as neutral while the fleet has no proxies. */
export function FleetState({ fleet: { state, proxies, site_finding } }: { fleet: Fleet }) {
  if (site_finding) return <Badge state={site_finding}>{state}, site {site_finding}</Badge>;
  return state ? <Badge state={state === "Progressing" && !proxies ? "" : state}>{state}</Badge> : <>–</>;
}
