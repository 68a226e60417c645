// The TCP, TLS and UDP routes on the page of sites.
import { path, query } from "../client/api";
import { Advice, figure, HealthBadge, severity, useLive } from "../components/health";
import type { Data } from "../client/live";
import { backendName } from "../fleets/names";
import { count, few, Pager, type Pages, Trouble } from "../components/parts";
import { link } from "../client/route";
import { Backends, chosenWindow } from "./siteparts";
import { Table } from "../components/table";
import type { StreamRoute, StreamRoutes } from "../wire";

const pageSize = 50;

export function useStreams(tenant: string, search: string, pages: Pages): Data<StreamRoutes> {
  const url = query(path("tenants", tenant, "stream-routes"), { search, window: chosenWindow(), limit: pageSize, cursor: pages.cursor });
  return useLive<StreamRoutes>(url);
}

export function Streams({ tenant, streams: { data, error }, pages }: { tenant: string; streams: Data<StreamRoutes>; pages: Pages }) {
  if (!data?.total) return <Trouble error={error} />;
  const unmeasured = data.items.filter((r) => r.traffic.health === "no_data" && r.traffic.connections === undefined);
  return (
    <section aria-label="TCP, TLS and UDP routes">
      <h2>TCP, TLS and UDP routes</h2>
      <Table class="sites streams">
        <thead>
          <tr><th>Route</th><th>Health</th><th class="number">New connections</th><th class="number">Per second</th><th>Backends</th></tr>
        </thead>
        <tbody>{data.items.map((r) => <Row key={r.fleet + "/" + r.id} tenant={tenant} route={r} />)}</tbody>
      </Table>
      {[...new Set(unmeasured.map((r) => r.traffic.reason))].map((reason) => (
        <p key={reason} class="hint"><Advice text={`No data for ${few(unmeasured.filter((r) => r.traffic.reason === reason).map(routeTitle))}: ${reason}`} /></p>
      ))}
      <p class="hint">Connections that began before the time range are not counted. For UDP, each client address and port counts as a connection.</p>
      <Pager pages={pages} next={data.next} />
    </section>
  );
}

/** Names a route by its server names, or else by its document or its statistics. */
export function routeTitle(r: StreamRoute): string {
  const more = r.hostnames.length - 1 + (r.more_hostnames ?? 0);
  if (r.hostnames[0] !== "*") return r.hostnames[0] + (more ? ` and ${count(more, "other name")}` : "");
  return r.document?.replace(/^\w+\/(default\/)?/, "") ?? r.name;
}

/** Links to a route in its fleet's route map. */
export function routeLink(tenant: string, r: StreamRoute): string {
  return query(link(tenant, "fleets", r.fleet, "routes"), { search: `${r.listener} ${r.name}` });
}

function Row({ tenant, route: r }: { tenant: string; route: StreamRoute }) {
  const t = r.traffic;
  const measured = t.connections !== undefined;
  return (
    <tr class={["", "degraded", "failing"][severity(t.health)]}>
      <td>
        <a href={routeLink(tenant, r)}><b>{routeTitle(r)}</b></a>
        <small class="reason">{r.protocol.toUpperCase()} on {r.address.replaceAll("/udp", "")}, fleet {r.fleet}</small>
      </td>
      <td>
        <HealthBadge health={t.health} />{t.partial && <small> (partial)</small>}
        <small class="reason">{(measured || t.health !== "no_data") && backendName(t.reason ?? "")}</small>
      </td>
      <td class="number">
        {t.connections?.toLocaleString("en") ?? "–"}
        {t.shared && <small title={`Includes other routes with the statistics name ${r.name}`}> (shared)</small>}
      </td>
      <td class="number">{figure(t.connections_per_second)}</td>
      <td><Backends site={r} /></td>
    </tr>
  );
}
