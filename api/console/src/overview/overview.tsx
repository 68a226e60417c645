// The first page: what needs a person, then the traffic, the nodes, and the proxies of all fleets that the user may see.
import { useEffect } from "preact/hooks";
import { hasRole, path, query } from "../client/api";
import { NodeState } from "../cluster/cluster";
import { changes } from "../fleets/fleets";
import { chosenKey, Figures, GroupChoice, GroupTable, noProxies, sum } from "./groups";
import { MissingMetrics } from "../components/health";
import { useData, type Data } from "../client/live";
import { Badge, Command, count, Trouble, useTitle, word } from "../components/parts";
import { link, parameters, setParameter } from "../client/route";
import { Approvals } from "./approvals";
import { StatusCard } from "./status";
import { TrafficChart } from "./trafficchart";
import type { Cluster, Fleet, FleetList, ProxyGroupList, Sites, TrafficSummaries, TrafficSummary } from "../wire";

// This page stays open on many screens. It polls instead of following events, so its cost does not
// grow with the activity of the proxies.
const rolloutMs = 2000, countsMs = 5000, nodesMs = 10_000, trafficMs = 15_000;

/** The page reads the rollout and traffic of this many fleets, those that need attention first. */
const detailedFleets = 50;

export function Overview({ tenant }: { tenant: string }) {
  useTitle("Overview");
  // The worst site comes first.
  const { data: sites } = useData<Sites>(query(path("tenants", tenant, "sites"), { limit: 1 }), { once: true, every: trafficMs });
  const fleetsURL = query(path("tenants", tenant, "fleets"), { order: "attention", limit: detailedFleets });
  const fleets = useData<FleetList>(fleetsURL, { once: true, every: countsMs });
  const awaitingApproval = fleets.data?.items.filter((f) => f.awaits_approval) ?? [];
  return (
    <main class="overview">
      <div class="row">
        <h1>Overview</h1>
        {hasRole("operator", tenant) && <div class="actions"><a class="button" href={link(tenant, "new-site")}>Add site</a></div>}
      </div>
      <Approvals tenant={tenant} fleets={awaitingApproval} />
      <StatusCard tenant={tenant} failing={sites?.items[0]?.traffic.health === "failing"} sites={sites?.total}
        approvals={awaitingApproval.map((f) => f.name)} />
      <TrafficChart tenant={tenant} />
      <Nodes tenant={tenant} />
      <Proxies tenant={tenant} fleets={fleets} />
    </main>
  );
}

function Nodes({ tenant }: { tenant: string }) {
  const { data, error } = useData<Cluster>(path("cluster"), { once: true, every: nodesMs });
  // After a failed request, the previous response could show a dead node as healthy.
  const cluster = error ? undefined : data;
  return (
    <section aria-label="Nodes">
      <div class="row">
        <h2>Nodes</h2>
        {cluster && !cluster.leader && <Badge state="down">no leader: writes are blocked</Badge>}
      </div>
      <Trouble error={error} />
      <ul class="nodes">
        {cluster?.nodes.map((n) => (
          <li key={n.id} class={n.healthy ? "card" : "card attention"}>
            <p><a href={link(tenant, "cluster")}><b>{n.id}</b></a> {n.leader && <span class="tag">leader</span>} {n.role !== "voter" && <span class="tag">non-voter</span>}</p>
            <NodeState node={n} />
            <small>{n.healthy ? count(n.streams, "stream") : n.reason}{n.region && `, region ${n.region}`}{n.zone && `, zone ${n.zone}`}</small>
          </li>
        ))}
      </ul>
    </section>
  );
}

/** Reads the counts of proxies by a key. "" reads nothing. */
function useGroups(tenant: string, by: string, fleet: string, rollingOut: boolean): Data<ProxyGroupList> {
  const url = by && query(path("tenants", tenant, "proxy-groups"), { by, fleet, limit: 1000 });
  const groups = useData<ProxyGroupList>(url, { once: true, every: countsMs });
  useEffect(() => {
    if (!rollingOut || groups.error) return;
    const timer = setTimeout(groups.reload, rolloutMs);
    return () => clearTimeout(timer);
  }, [rollingOut, groups.data, groups.error, groups.reload]);
  return groups;
}

function Proxies({ tenant, fleets: { data: fleetList, error: fleetsError } }: { tenant: string; fleets: Data<FleetList> }) {
  const by = chosenKey(), fleet = parameters.value.get("fleet") ?? "";
  const fleets = fleetList?.items.slice(0, detailedFleets) ?? [];
  const isChosen = (name: string) => !fleet || name === fleet;
  const chosenFleets = fleets.filter((f) => isChosen(f.name));
  const rollingOut = chosenFleets.some(changes);
  // The counts by fleet also provide the totals and the choice of fleets, so every grouping needs them.
  const byFleet = useGroups(tenant, "fleet", "", rollingOut);
  const regrouped = useGroups(tenant, by === "fleet" || by === "label:" ? "" : by, fleet, rollingOut);
  const traffic = useTraffic(tenant, chosenFleets);
  const failure = <Trouble error={byFleet.error ?? regrouped.error ?? fleetsError} />;
  if (!byFleet.data || !fleetList) return <section aria-label="Proxies"><h2>Proxies</h2>{failure}</section>;

  const counted = new Map(byFleet.data.items.map((g) => [g.value, g]));
  const names = [...new Set([...counted.keys(), ...fleets.filter((f) => !f.proxies).map((f) => f.name)])].sort();
  if (!names.length) return <section aria-label="Proxies"><h2>Proxies</h2>{failure}<NoFleets tenant={tenant} /></section>;
  const ofFleets = names.filter(isChosen).map((value) => counted.get(value) ?? { ...noProxies, value });
  const list = by === "fleet" ? { ...byFleet.data, items: ofFleets } : regrouped.data;
  const total = sum(ofFleets);
  // With more fleets than one page holds, the sum would be too low.
  const isComplete = !byFleet.data.next || counted.has(fleet);
  return (
    <section aria-label="Proxies">
      <div class="row">
        <h2>Proxies</h2>
        <div class="actions">
          <select aria-label="Fleet" value={fleet} onChange={(e) => setParameter("fleet", e.currentTarget.value)}>
            <option value="">All fleets</option>
            {[...new Set([...names, fleet])].filter(Boolean).map((name) => <option key={name}>{name}</option>)}
          </select>
          <GroupChoice />
        </div>
      </div>
      {failure}
      {byFleet.data.missing?.map((m) => <p key={m.node}><Badge state="down">{m.node}</Badge> did not report its proxies ({m.reason}), so they count as pending.</p>)}
      {isComplete && total.proxies > 0 && <Figures tenant={tenant} fleet={fleet} total={total} />}
      {by === "label:" && <p>Enter the name of a label.</p>}
      {list && <GroupTable tenant={tenant} fleet={fleet} by={by} list={list} fleets={fleets} traffic={traffic} />}
      {isComplete && !total.proxies && <p>No proxy has connected yet. <HowToConnect tenant={tenant} /></p>}
      <MissingMetrics of={traffic} />
      {by !== "label:" && <Command text={`ecpctl proxies${fleet && ` --fleet ${word(fleet)}`} --group ${word(by)}`} />}
    </section>
  );
}

/** Reads the traffic of fleets. A green bar says nothing about requests, so their failures are shown beside it. */
function useTraffic(tenant: string, fleets: Fleet[]): TrafficSummary[] {
  const names = fleets.filter((f) => f.connected > 0).map((f) => f.name).sort().join(",");
  const { data } = useData<TrafficSummaries>(names && query(path("tenants", tenant, "traffic"), { fleets: names }), { once: true, every: trafficMs });
  return data?.items ?? [];
}

function HowToConnect({ tenant }: { tenant: string }) {
  if (!hasRole("operator", tenant)) return null;
  return <><a href={link(tenant, "machines")}>Add a machine</a>, or generate an Envoy bootstrap file with <code>ecpctl bootstrap</code>.</>;
}

function NoFleets({ tenant }: { tenant: string }) {
  return (
    <div class="card">
      <h3>No fleets yet</h3>
      <p>A fleet is a group of proxies with the same configuration. Each one appears here with the state of its proxies.</p>
      {hasRole("operator", tenant) && (
        <>
          <p><a href={link(tenant, "new-site")}>Add your first site</a>, or apply your own configuration:</p>
          <Command text="ecpctl apply -f FILE --fleet edge" />
        </>
      )}
    </div>
  );
}
