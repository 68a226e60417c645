// Lists of proxies, page by page, and what they reject.
import { X } from "lucide-preact";
import { path, query } from "../client/api";
import { useData } from "../client/live";
import { Ago, Badge, Command, count, Pager, Trouble, usePages, useTitle, word } from "../components/parts";
import { link, parameters, route, setParameter } from "../client/route";
import { searched, SearchField } from "../components/search";
import { Table } from "../components/table";
import type { Proxy, ProxyList, RejectionGroupList } from "../wire";

const pageSize = 50;

const statuses = ["connected", "synced", "pending", "rejected", "disconnected"];

/** The exact filters of the API. An empty value selects the proxies without such a value. */
const exactFilters = ["fleet", "region", "zone", "build", "node", "revision", "label"];

type Filter = [name: string, value: string];

/** The proxies of all fleets. The counts of the Overview link here. */
export function ProxiesPage({ tenant }: { tenant: string }) {
  useTitle("Proxies");
  return <main><h1>Proxies</h1><FleetProxies tenant={tenant} /></main>;
}

/** Lists the proxies that the filters in the address select, in one fleet or in all. */
export function FleetProxies({ tenant, fleet }: { tenant: string; fleet?: string }) {
  const search = searched(), status = parameters.value.get("status") ?? "";
  const isFilter = ([name, value]: Filter) => (name === "fleet" ? !fleet && !!value : exactFilters.includes(name));
  const exact = [...parameters.value].filter(isFilter);
  const given: Filter[] = [["fleet", fleet ?? ""], ["status", status], ["search", search]];
  const filters = [...given.filter(([, value]) => value), ...exact];
  const selection = String(new URLSearchParams(filters)), pages = usePages(selection);
  const url = query(path("tenants", tenant, "proxies"), { limit: pageSize, cursor: pages.cursor }) + (selection && "&" + selection);
  // Restarts cause no events.
  const { data, error } = useData<ProxyList>(url, { fleet, every: 10_000, busy: ({ items }) => items.some((p) => p.status === "connected" && p.sync === "pending") });
  return (
    <section aria-label="Proxies">
      <div class="row filters">
        <SearchField label="Search proxies" hint="ID, address, region, zone, build, label=value" />
        <select aria-label="Status" value={status} onChange={(e) => setParameter("status", e.currentTarget.value)}>
          <option value="">Any status</option>
          {statuses.map((s) => <option key={s}>{s}</option>)}
        </select>
        {exact.map((filter) => <ActiveFilter key={filter.join("=")} filter={filter} />)}
      </div>
      <Trouble error={error} />
      {data?.missing?.map((m) => <p key={m.node}><Badge state="down">{m.node}</Badge> did not report its proxies, so they count as pending.</p>)}
      {data?.items.length === 0 && <p class="empty">{search || status || exact.length ? "No matching proxies." : "No proxy has connected yet."}</p>}
      {data && data.items.length > 0 && <ProxyTable tenant={tenant} proxies={data.items} withFleet={!fleet} />}
      <Pager pages={pages} next={data?.next} />
      <Command text={["ecpctl proxies", ...filters.map(([name, value]) => `--${name} ${word(value)}`)].join(" ")} />
    </section>
  );
}

/** Shows an exact filter as a link that removes it. */
function ActiveFilter({ filter: [name, value] }: { filter: Filter }) {
  const others = new URLSearchParams(parameters.value);
  others.delete(name, value);
  const text = value ? `${name} ${value}` : `no ${name}`;
  return <a class="button chip" href={link(...route.value) + (others.size ? `?${others}` : "")} aria-label={`Remove the filter ${text}`}>{text}&ensp;<X /></a>;
}

function ProxyTable({ tenant, proxies, withFleet }: { tenant: string; proxies: Proxy[]; withFleet: boolean }) {
  const withRegions = proxies.some((p) => p.locality?.region);
  return (
    <Table>
      <thead><tr><th>Proxy</th>{withFleet && <th>Fleet</th>}<th>State</th><th>Revision</th><th>Build</th>{withRegions && <th>Region</th>}<th>Zone</th><th>Node</th><th>Since</th></tr></thead>
      <tbody>
        {proxies.map((p) => (
          <tr key={p.id}>
            <td><a href={link(tenant, "proxies", p.id)}>{p.id}</a></td>
            {withFleet && <td><a href={link(tenant, "fleets", p.fleet)}>{p.fleet}</a></td>}
            <td><ProxyState proxy={p} /></td>
            <td>{p.revision || "–"}{p.due !== p.revision && <small> (desired: {p.due})</small>}</td>
            <td>{p.build || "–"}</td>
            {withRegions && <td>{p.locality?.region || "–"}</td>}
            <td>{p.locality?.zone || "–"}</td>
            <td>{[...new Set(p.streams.map((s) => s.node))].join(", ") || "–"}</td>
            <td><Ago at={p.changed_at} /></td>
          </tr>
        ))}
      </tbody>
    </Table>
  );
}

export function ProxyState({ proxy, brief }: { proxy: Proxy; brief?: boolean }) {
  const restarting = proxy.restarting && <> <Badge state="suspect">keeps restarting</Badge></>;
  if (proxy.status !== "connected") return <><Badge state="disconnected" />{restarting}{proxy.problem && !brief && <small> {proxy.problem.detail}</small>}</>;
  return (
    <>
      <Badge state={proxy.sync} />
      {restarting}
      {proxy.waiting_for && <small> waiting for {proxy.waiting_for}</small>}
      {proxy.duplicate_id && <> <Badge state="shared">duplicate ID</Badge></>}
    </>
  );
}

/** What Envoys reject now, in a fleet or in all, equal texts together. */
export function Rejections({ tenant, fleet }: { tenant: string; fleet?: string }) {
  const { data } = useData<RejectionGroupList>(query(path("tenants", tenant, "rejections"), { fleet, limit: 20 }), { fleet });
  if (!data?.items.length) return null;
  return (
    <section class="card attention" aria-label="Rejections">
      <h2>Rejected configuration</h2>
      {[...data.items].sort((a, b) => b.proxies - a.proxies).map((r) => (
        <div key={r.fleet + r.type + r.detail}>
          <p>
            <Badge state="rejected">{count(r.proxies, "proxy", "proxies")}</Badge>{" "}
            {!fleet && <>in <a href={link(tenant, "fleets", r.fleet)}>{r.fleet}</a> </>}
            {r.revision > 0 && `revision ${r.revision}, `}{r.type}, first rejected by <a href={link(tenant, "proxies", r.proxy)}>{r.proxy}</a>, <Ago at={r.since} />
          </p>
          <pre>{r.detail}</pre>
        </div>
      ))}
      {data.next && <p class="hint">More rejections are not shown.</p>}
    </section>
  );
}
