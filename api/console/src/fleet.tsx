// One fleet: what happens to it now, its proxies, its configuration and its history.
import { mayChange, path } from "./api";
import { Configuration } from "./config";
import { Documents, GetStarted, Retranslation } from "./documents";
import { History } from "./history";
import { changes, FleetState } from "./fleets";
import { useData } from "./live";
import { Badge, count, Trouble, useTitle } from "./parts";
import { FleetProxies, Rejections } from "./proxies";
import { RolloutPanel } from "./rollout";
import { link } from "./route";
import { Traffic } from "./traffic";
import type { Fleet, FleetStatus } from "./wire";

const tabs: [string, string][] = [["", "Overview"], ["documents", "Documents"], ["config", "Configuration"], ["history", "History"], ["traffic", "Traffic"]];

export function FleetPage({ tenant, name, tab }: { tenant: string; name: string; tab: string }) {
  useTitle(name);
  const base = path("tenants", tenant, "fleets", name);
  const { data: fleet, error } = useData<Fleet>(base, { fleet: name, busy: changes });
  const { data: status } = useData<FleetStatus>(base + "/status", { fleet: name, busy: (s) => !s.converged && s.proxies.pending > 0 });
  if (!fleet) return <main><h1>{name}</h1><Trouble error={error} /></main>;
  return (
    <main>
      <div class="row">
        <h1>{name}</h1>
        {fleet.state && <FleetState fleet={fleet} />}
        <span>{fleet.revision ? `revision ${fleet.revision}` : "no configuration yet"}{fleet.stable !== fleet.revision && <small>{fleet.stable ? ` (stable: ${fleet.stable})` : " (not yet stable)"}</small>}</span>
        {mayChange(tenant, name) && <a class="button main" href={link(tenant, "fleets", name, "change")}>Edit configuration</a>}
      </div>
      {status && <Counts status={status} />}
      {fleet.rejected > 0 && <Rejections tenant={tenant} fleet={name} />}
      {fleet.needs_retranslation && <Retranslation tenant={tenant} fleet={fleet} />}
      <nav class="tabs" aria-label="Fleet sections">
        {tabs.map(([to, title]) => (
          <a key={to} href={to ? link(tenant, "fleets", name, to) : link(tenant, "fleets", name)} aria-current={to === tab ? "page" : undefined}>{title}</a>
        ))}
      </nav>
      {!tab && !fleet.revision && <GetStarted fleet={name} title="This fleet is empty" />}
      {tab === "documents" ? <Documents tenant={tenant} fleet={fleet} />
        : tab === "config" ? <Configuration tenant={tenant} fleet={fleet} />
        : tab === "history" ? <History tenant={tenant} fleet={fleet} />
        : tab === "traffic" ? <Traffic tenant={tenant} fleet={name} />
        : <><RolloutPanel tenant={tenant} fleet={fleet} /><FleetProxies tenant={tenant} fleet={name} /></>}
    </main>
  );
}

/** How many proxies are how far, as a bar and as text. */
function Counts({ status }: { status: FleetStatus }) {
  const { synced, pending, rejected, disconnected } = status.proxies;
  const parts: [string, number, string][] = [
    ["synced", synced, "good"], ["pending", pending, "busy"], ["rejected", rejected, "bad"], ["disconnected", disconnected, "none"],
  ];
  const all = synced + pending + rejected + disconnected;
  if (!all) return <p>No proxy has connected yet. <code>ecpctl bootstrap</code> generates an Envoy bootstrap file.</p>;
  return (
    <div class="counts">
      <div class="bar" role="img" aria-label={parts.map(([name, n]) => `${n} ${name}`).join(", ")}>
        {parts.map(([name, n, look]) => n > 0 && <i key={name} class={look} style={{ flexGrow: n }} />)}
      </div>
      <p>
        {count(all, "proxy", "proxies")}:{" "}
        {parts.map(([name, n]) => (n > 0 || name === "synced") && <Badge key={name} state={name}>{n.toLocaleString("en")} {name}</Badge>)}
      </p>
      {status.missing?.map((m) => <p key={m.node}><Badge state="down">{m.node}</Badge> is not responding; its proxies count as pending.</p>)}
    </div>
  );
}
