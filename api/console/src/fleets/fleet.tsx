// One fleet: what happens to it now, its proxies, its configuration and its history.
import { AgentTable } from "../machines/agents";
import { mayChange, path } from "../client/api";
import { FailingTraffic, LiveTraffic } from "./backends";
import { Configuration } from "./config";
import { Documents, GetStarted, Retranslation } from "./documents";
import { Coverage, FleetHealth, rates, severity, trafficPath, useLive } from "../components/health";
import { History } from "../changes/history";
import { changes, FleetState } from "./fleets";
import { useData } from "../client/live";
import { Badge, count, Trouble, useTitle } from "../components/parts";
import { FleetProxies, Rejections } from "../proxies/proxies";
import { RolloutPanel } from "../changes/rollout";
import { link } from "../client/route";
import { Routes } from "../routes/routes";
import { StrategyTab } from "./strategyform";
import { StrategyLine } from "./strategysummary";
import { Traffic } from "./traffic";
import { UpgradeNotice, UpgradePanel } from "../machines/upgrade";
import type { Fleet, FleetStatus, FleetTraffic } from "../wire";

const tabs: [string, string][] = [["", "Overview"], ["routes", "Routes"], ["documents", "Documents"], ["config", "Configuration"], ["history", "History"], ["strategy", "Strategy"], ["traffic", "Traffic"], ["machines", "Machines"]];

export function FleetPage({ tenant, name, tab }: { tenant: string; name: string; tab: string }) {
  useTitle(`${tabs.find(([to]) => to === tab)?.[1] ?? "Overview"} · ${name}`);
  const base = path("tenants", tenant, "fleets", name);
  const { data: fleet, error } = useData<Fleet>(base, { fleet: name, busy: changes });
  const { data: status } = useData<FleetStatus>(base + "/status", { fleet: name, busy: (s) => !s.converged && s.proxies.pending > 0 });
  const live = useLive<FleetTraffic>(trafficPath(tenant, name)), traffic = live.data;
  if (!fleet) return <main><h1>{name}</h1><Trouble error={error} /></main>;
  return (
    <main>
      <div class="row">
        <h1>{name}</h1>
        <p class="state">
          <small>Traffic</small> <span role="status">{(traffic || live.error) && <FleetHealth traffic={traffic} missing={traffic?.missing} />}</span> {traffic && rates(traffic)}
        </p>
        <p class="state">
          <small>Rollout</small> {fleet.state && <FleetState fleet={fleet} />}{" "}
          {fleet.revision ? `revision ${fleet.revision}` : "no configuration yet"}{fleet.stable !== fleet.revision && <small>{fleet.stable ? ` (stable: ${fleet.stable})` : " (not yet stable)"}</small>}
        </p>
        {mayChange(tenant, name) && <a class="button main" href={link(tenant, "fleets", name, "change")}>Edit configuration</a>}
      </div>
      <div class="counts">{status && <Counts status={status} />}{fleet.revision > 0 && <Coverage traffic={live} />}</div>
      {fleet.rejected > 0 && <Rejections tenant={tenant} fleet={name} />}
      {fleet.needs_retranslation && <Retranslation tenant={tenant} fleet={fleet} />}
      <nav class="tabs" aria-label="Fleet sections">
        {tabs.map(([to, title]) => (
          <a key={to} href={to ? link(tenant, "fleets", name, to) : link(tenant, "fleets", name)} aria-current={to === tab ? "page" : undefined}>{title}</a>
        ))}
      </nav>
      {!tab && !fleet.revision && <GetStarted tenant={tenant} fleet={name} title="This fleet is empty" />}
      {!tab && traffic && severity(traffic.health) > 0 && <FailingTraffic tenant={tenant} fleet={name} traffic={traffic} />}
      {tab === "traffic" && traffic && traffic.health !== "no_data" && <LiveTraffic tenant={tenant} fleet={name} traffic={traffic} />}
      {tab === "routes" ? (traffic || live.error) && <Routes tenant={tenant} fleet={fleet} traffic={traffic} />
        : tab === "documents" ? <Documents tenant={tenant} fleet={fleet} />
        : tab === "config" ? <Configuration tenant={tenant} fleet={fleet} />
        : tab === "history" ? <History tenant={tenant} fleet={fleet} />
        : tab === "strategy" ? <StrategyTab fleet={fleet} />
        : tab === "traffic" ? <Traffic tenant={tenant} fleet={name} />
        : tab === "machines" ? <><UpgradePanel tenant={tenant} fleet={name} /><AgentTable tenant={tenant} fleet={name} /></>
        : <><UpgradeNotice tenant={tenant} fleet={name} /><RolloutPanel tenant={tenant} fleet={fleet} /><StrategyLine fleet={fleet} /><FleetProxies tenant={tenant} fleet={name} /></>}
    </main>
  );
}

/** Counts proxies by sync status. The bar is omitted once all are synced, because a green bar reads as healthy traffic. */
function Counts({ status }: { status: FleetStatus }) {
  const { synced, pending, rejected, disconnected, held = 0 } = status.proxies;
  const parts: [string, number, string][] = [
    ["synced", synced, "good"], ["pending", pending, "busy"], ["rejected", rejected, "bad"], ["held", held, "none"], ["disconnected", disconnected, "none"],
  ];
  const all = synced + pending + rejected + held + disconnected;
  if (!all) return <p>No proxy has connected yet. Add a machine on the Machines page, or generate an Envoy bootstrap file with <code>ecpctl bootstrap</code>.</p>;
  return (
    <>
      <p>
        {count(all, "proxy", "proxies")}:{" "}
        {parts.map(([name, n]) => (n > 0 || name === "synced") && <Badge key={name} state={name}>{n.toLocaleString("en")} {name}</Badge>)}
        {synced < all && <span class="bar" aria-hidden="true">{parts.map(([name, n, look]) => n > 0 && <i key={name} class={look} style={{ flexGrow: n }} />)}</span>}
      </p>
      {status.missing?.map((m) => <p key={m.node}><Badge state="down">{m.node}</Badge> is not responding; its proxies count as pending.</p>)}
    </>
  );
}
