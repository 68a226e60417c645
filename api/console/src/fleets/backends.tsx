// A fleet's backends with their live traffic: those that fail, one in detail, and all as a table.
import { path, query } from "../client/api";
import { Advice, cause, figure, HealthBadge, rates, repeated, severity, trafficPath, useLive, type TrafficStats } from "../components/health";
import { useData } from "../client/live";
import { backendName, listenerName } from "./names";
import { Ago, Badge, Command, count, few, word } from "../components/parts";
import { link } from "../client/route";
import { Rows } from "../components/rows";
import type { ClusterTraffic, Event, FleetTraffic, MappedCluster, RouteMap, UnhealthyEndpoint } from "../wire";

/** The number of failing clusters that the overview describes. */
const mostFailing = 5;

/** The number of clusters in a request for traffic, which keeps its URL short enough for reverse proxies. */
const mostClusters = 100;

/** Returns the first failing and degraded clusters. Their order does not depend on rates, which keep changing. */
export function failingClusters(traffic: FleetTraffic | undefined, most: number): ClusterTraffic[] {
  return (traffic?.clusters ?? []).filter((c) => severity(c.health))
    .sort((a, b) => severity(b.health) - severity(a.health) || a.name.localeCompare(b.name)).slice(0, most);
}

export function routesPath(tenant: string, fleet: string): string { return path("tenants", tenant, "fleets", fleet, "routes"); }

/** Reports whether an event can change a page of the route map. */
export function changesMap({ kind, data }: Event, map?: RouteMap): boolean {
  if (!kind.startsWith("endpoints_")) return /^(revision|secret)_/.test(kind);
  const changed = (data.services ?? [data]) as { service?: string }[];
  return !map || changed.some(({ service }) => map.clusters.some((c) => c.service === service));
}

/** Polls the traffic of some clusters, with the hosts that agents report as unhealthy. */
export function useClusters(tenant: string, fleet: string, names: string[]): FleetTraffic | undefined {
  const url = names.length ? repeated(trafficPath(tenant, fleet), "cluster", names.slice(0, mostClusters)) : "";
  return useLive<FleetTraffic>(url).data;
}

/** Agents report less often than Envoy, so their reports are left out once all proxies count all hosts as healthy again. */
export function unhealthyOf(traffic: FleetTraffic | undefined, cluster: string): UnhealthyEndpoint[] {
  const hosts = traffic?.clusters.find((c) => c.name === cluster)?.hosts;
  if (hosts && hosts.healthy === hosts.total && traffic.reporting_proxies >= traffic.connected_proxies) return [];
  return traffic?.unhealthy_hosts?.filter((h) => h.cluster === cluster) ?? [];
}

/** Lists a cluster's addresses, the unhealthy ones first. Agents report resolved addresses, which the configuration may lack. */
export function addressesOf(cluster: MappedCluster | undefined, unhealthy: UnhealthyEndpoint[], most: number) {
  const all = [...new Set([...unhealthy.map((h) => h.address), ...(cluster?.endpoints ?? [])])];
  const total = Math.max(all.length, (cluster?.endpoints.length ?? 0) + (cluster?.more_endpoints ?? 0));
  const shown = all.slice(0, most).map((address) => ({ address, report: unhealthy.find((h) => h.address === address) }));
  return { shown, more: total - shown.length };
}

/** The clusters and listeners whose traffic fails. */
export function FailingTraffic({ tenant, fleet, traffic }: { tenant: string; fleet: string; traffic: FleetTraffic }) {
  const clusters = failingClusters(traffic, mostFailing), names = clusters.map((c) => c.name);
  const url = names.length ? repeated(query(routesPath(tenant, fleet), { limit: 1 }), "first", names) : "";
  const { data: map } = useData<RouteMap>(url, { fleet, when: changesMap }), reports = useClusters(tenant, fleet, names);
  const more = traffic.failing_clusters + traffic.degraded_clusters - clusters.length;
  const routes = (search: string) => query(link(tenant, "fleets", fleet, "routes"), { search });
  // A listener also counts its clusters' errors. It is listed only if they may not explain them.
  const listeners = traffic.listeners.filter((l) => severity(l.health) && (!names.length || l.no_route_per_second || l.no_cluster_per_second));
  return (
    <section class="card attention" aria-label="Failing traffic">
      <h2>{traffic.health === "failing" ? "Failing traffic" : "Degraded traffic"}</h2>
      {!clusters.length && !listeners.length && <p>{traffic.reason}. <a href={link(tenant, "fleets", fleet, "machines")}>Show machines</a></p>}
      {clusters.map((c) => (
        <div key={c.name} class="backend">
          <div>
            <p><HealthBadge health={c.health} /> cluster <b>{backendName(c.name)}</b></p>
            <p>{[rates(c), cause(c)].filter(Boolean).join(": ")}</p>
            <p><a href={routes(c.name)} aria-label={`Show routes to ${backendName(c.name)}`}>Show routes</a></p>
          </div>
          <Endpoints tenant={tenant} cluster={map?.clusters.find((m) => m.name === c.name)} unhealthy={unhealthyOf(reports, c.name)} most={5} />
        </div>
      ))}
      {more > 0 && <p><a href={link(tenant, "fleets", fleet, "traffic")}>{count(more, "more cluster")}</a></p>}
      {listeners.slice(0, mostFailing).map((l) => (
        <p key={l.name}><HealthBadge health={l.health} /> listener <a href={routes(l.listeners[0] ?? "")}>{few(l.listeners.map(listenerName))}</a>: {l.reason}</p>
      ))}
      <Command text={`ecpctl top --fleet ${word(fleet)}`} />
    </section>
  );
}

function Endpoints({ tenant, cluster, unhealthy, most }: { tenant: string; cluster?: MappedCluster; unhealthy: UnhealthyEndpoint[]; most: number }) {
  const { shown, more } = addressesOf(cluster, unhealthy, most), remark = cluster?.problem ?? cluster?.unknown;
  return (
    <ul class="endpoints" aria-label="Endpoints">
      {cluster?.service && <li><small>Endpoints of service <a href={link(tenant, "services", cluster.service)}>{cluster.service}</a></small></li>}
      {shown.map(({ address, report }) => <li key={address}><code>{address}</code> {report && <Unhealthy tenant={tenant} report={report} />}</li>)}
      {more > 0 && <li><small>and {more.toLocaleString("en")} more</small></li>}
      {remark && <li><Advice text={remark} /></li>}
    </ul>
  );
}

/** Names the proxies whose agents report a host as unhealthy. */
export function Unhealthy({ tenant, report: h }: { tenant: string; report: UnhealthyEndpoint }) {
  return (
    <>
      <Badge state="unhealthy" /> on {h.proxies.map((id, i) => <>{i > 0 && ", "}<a href={link(tenant, "proxies", id)}>{id}</a></>)}
      {!!h.more_proxies && ` and ${h.more_proxies.toLocaleString("en")} more`} {h.reason && <small>({h.reason})</small>}
    </>
  );
}

/** The rows of a description list that clusters and listeners have in common. causes are rates of failures. */
export function TrafficFacts({ traffic: t, causes }: { traffic?: TrafficStats; causes: Record<string, number | undefined> }) {
  return (
    <>
      <dt>Traffic</dt><dd><HealthBadge health={t?.health} /> {t?.reason}</dd>
      {t && rates(t) && <><dt>Rate</dt><dd>{rates(t)}</dd></>}
      {t?.p50_ms !== undefined && <><dt>Latency</dt><dd>p50 {figure(t.p50_ms)} ms, p99 {figure(t.p99_ms)} ms</dd></>}
      {Object.entries(causes).map(([name, rate]) => !!rate && <><dt>{name}</dt><dd>{figure(rate)}/s</dd></>)}
      {t?.last_error_at && <><dt>Last error</dt><dd><Ago at={t.last_error_at} /></dd></>}
    </>
  );
}

export function ClusterDetails({ tenant, cluster, traffic: t, unhealthy }: {
  tenant: string; cluster: MappedCluster; traffic?: ClusterTraffic; unhealthy: UnhealthyEndpoint[];
}) {
  const causes = {
    "Connection failures": t?.connect_failures_per_second, "No healthy upstream": t?.no_healthy_upstream_per_second,
    "Timeouts": t?.timeouts_per_second, "Resets": t?.resets_per_second, "Circuit breaker": t?.overflows_per_second,
  };
  return (
    <>
      <dl class="facts">
        {backendName(cluster.name) !== cluster.name && <><dt>Name in Envoy</dt><dd>{cluster.name}</dd></>}
        <TrafficFacts traffic={t} causes={causes} />
        {t?.hosts && <><dt>Healthy hosts</dt><dd>{t.hosts.healthy} of {t.hosts.total}</dd></>}
      </dl>
      <p class="hint">
        These figures cover all routes to this cluster{t?.shared_with && `, and the clusters with the same statistics name: ${few(t.shared_with)}`}.
        {t?.hosts && t.hosts.healthy === t.hosts.total && ` ${aboutHosts}`}
      </p>
      <h3>Endpoints</h3>
      <Endpoints tenant={tenant} cluster={cluster} unhealthy={unhealthy} most={Infinity} />
    </>
  );
}

const aboutHosts = "Without health checks or outlier detection, Envoy counts a dead host as healthy.";

/** The tables of `ecpctl top`. */
export function LiveTraffic({ tenant, fleet, traffic }: { tenant: string; fleet: string; traffic: FleetTraffic }) {
  const routes = (search = "") => query(link(tenant, "fleets", fleet, "routes"), { search });
  const head = <><th>Traffic</th><th class="number">Req/s</th><th class="number">5xx</th><th class="number">p50 ms</th><th class="number">p99 ms</th></>;
  const cells = (t: TrafficStats) => (
    <>
      <td><HealthBadge health={t.health} />{severity(t.health) > 0 && <small class="reason">{t.reason}</small>}</td>
      <td class="number">{figure(t.requests_per_second)}</td><td class="number">{figure(t.error_percent)}%</td>
      <td class="number">{figure(t.p50_ms)}</td><td class="number">{figure(t.p99_ms)}</td>
    </>
  );
  const ordered = <T extends TrafficStats & { name: string }>(rows: T[]) => (
    [...rows].sort((a, b) => severity(b.health) - severity(a.health) || a.name.localeCompare(b.name)));
  return (
    <section aria-label="Live traffic">
      <h2>Now <small>(all proxies, last {figure(traffic.window_seconds)} s)</small></h2>
      <Rows all={ordered(traffic.clusters)} more={!!traffic.more_clusters}
        head={<><th>Cluster</th>{head}<th class="number">Connection failures/s</th><th class="number" title={aboutHosts}>Healthy hosts</th></>}>
        {(c) => (
          <tr key={c.name}>
            <td><a href={routes(c.name)} title={c.name}>{backendName(c.name)}</a></td>{cells(c)}
            <td class="number">{figure(c.connect_failures_per_second)}</td>
            <td class="number">{c.hosts ? `${c.hosts.healthy} of ${c.hosts.total}` : "–"}</td>
          </tr>
        )}
      </Rows>
      <Rows all={ordered(traffic.listeners)} more={!!traffic.more_listeners}
        head={<><th>Listener</th>{head}<th class="number">Connections/s</th><th class="number">No route/s</th></>}>
        {(l) => (
          <tr key={l.name}>
            <td><a href={routes(l.listeners[0])}>{l.listeners.length ? few(l.listeners.map(listenerName)) : l.name}</a> <small>{l.listeners[0] !== l.name && l.name}</small></td>{cells(l)}
            <td class="number">{figure(l.connections_per_second)}</td><td class="number">{figure(l.no_route_per_second)}</td>
          </tr>
        )}
      </Rows>
      <Command text={`ecpctl top --fleet ${word(fleet)}`} />
    </section>
  );
}
