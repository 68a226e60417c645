// The route map of a fleet. It reads one page of routes, and annotates it with the live traffic.
import { useEffect, useRef } from "preact/hooks";
import { query } from "../client/api";
import { changesMap, failingClusters, routesPath, useClusters } from "../fleets/backends";
import { branchesOf } from "./branches";
import { GetStarted } from "../fleets/documents";
import { Graph } from "../components/graph";
import { repeated } from "../components/health";
import { useData } from "../client/live";
import { count, Pager, Trouble, usePages } from "../components/parts";
import { searched, SearchField } from "../components/search";
import { TraceForm, TraceResult, useTrace } from "./trace";
import type { Fleet, FleetTraffic, RouteMap } from "../wire";

const pageSize = 50;

/** The number of failing clusters whose routes come first. */
const mostFirst = 30;

const columns = ["Listener", "Hostname", "Match", <>Cluster <small>(rates of all its routes)</small></>, "Endpoints"];

/** How often the figures of routes are read. Each read makes the node walk the fleet's configuration. */
const refreshMs = 10_000;

/** With site, the map has only that host. Otherwise, the figures of routes cover the shortest window. */
export function Routes({ tenant, fleet, traffic, site }: { tenant: string; fleet: Fleet; traffic?: FleetTraffic; site?: { host: string; window: string } }) {
  const trace = useTrace(tenant, fleet.name), pin = trace.data?.route_map_ids?.at(-1);
  const search = searched(), pages = usePages(search + "\n" + pin);

  // Failing routes come first, but nothing moves while the map has the focus or is being paged through.
  const failing = failingClusters(traffic, mostFirst).map((c) => c.name), first = useRef(failing);
  if (traffic && !pages.depth && !document.activeElement?.closest(".graph")) first.current = failing;
  const unsorted = failing.some((name) => !first.current.includes(name));

  const url = repeated(query(routesPath(tenant, fleet.name), { window: "30s", ...site, search, pin, describe: true, limit: pageSize, cursor: pages.cursor }), "first", first.current);
  const { data, error, reload } = useData<RouteMap>(url, { fleet: fleet.name, when: changesMap });
  const shown = useRef(data), map = shown.current = data ?? (error ? undefined : shown.current); // until the next page arrives

  const measured = !!traffic?.reporting_proxies && !!map?.listeners.some((l) => l.hosts.some((h) => h.routes.some((r) => r.metrics)));
  useEffect(() => {
    if (!measured) return;
    const timer = setInterval(reload, refreshMs);
    return () => clearInterval(timer);
  }, [measured, reload]);

  // The fleet's traffic has only the worst and busiest clusters, and no reports of agents.
  const own = useClusters(tenant, fleet.name, map?.clusters.map((c) => c.name) ?? []);
  const live = traffic && { ...traffic, clusters: [...traffic.clusters, ...(own?.clusters ?? [])], unhealthy_hosts: own?.unhealthy_hosts };

  if (!fleet.revision) return <GetStarted tenant={tenant} fleet={fleet.name} title="No routes yet" />;
  return (
    <section aria-label="Routes">
      {site && <h2>Routes</h2>}
      <div class="row filters">
        <SearchField label="Search routes" hint="hostname, path, cluster, address" />
        <TraceForm scheme={map?.listeners[0]?.hosts[0]?.protocol === "https" ? "https" : "http"} />
      </div>
      <TraceResult fleet={fleet.name} trace={trace} />
      <Trouble error={error} />
      {map && !map.listeners.length && <p class="empty">{search ? "No matching routes." : pages.depth ? "No more routes." : "This revision has no listeners."}</p>}
      {map && map.listeners.length > 0 && (
        <>
          <p class="hint">
            {count(map.routes, "route")} {!site && `on ${count(map.hosts, "host")}`} in revision {map.revision}, failing routes first.
            {!!map.missing?.length && " The figures of routes are partial, because a node did not respond."}
            {map.truncated && " The fleet has more routes than the map can include."}
            {unsorted && <b> More routes are failing; they move up when you leave the map{pages.depth > 0 && " and return to page 1"}.</b>}
          </p>
          <Graph label="Route map" help="map-keys" columns={columns}
            items={branchesOf({ tenant, fleet: fleet.name, map, stale: !!error, traffic: live, trace: trace.data })} />
          <p class="hint" id="map-keys">Arrow keys move and fold, Page Up and Page Down move within a column, and Enter or a click opens details.</p>
        </>
      )}
      <Pager pages={pages} next={map?.next} />
    </section>
  );
}
