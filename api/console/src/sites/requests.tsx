// Recent failed and slow requests. Their texts come from strangers: none becomes markup or a link.
import { useState } from "preact/hooks";
import { get, hasRole, mayChange, path, query } from "../client/api";
import { ChoiceFilter, Filter } from "../components/form";
import { Advice, MissingNodes, repeated } from "../components/health";
import { useData } from "../client/live";
import { Badge, Command, count, Panel, Trouble, useTitle, word } from "../components/parts";
import { link, parameters } from "../client/route";
import { Rows } from "../components/rows";
import { PauseButton, usePause } from "./pause";
import { duration } from "./siteparts";
import { formatDateTime, formatTime } from "../components/time";
import type { FleetList, LoggedRequest, RequestLog } from "../wire";

/** The API has a log for each fleet. The page merges at most this many, those with the most proxies. */
const mostFleets = 20;

const mostRequests = 200;

type FleetLog = RequestLog & { fleet: string };
type Entry = LoggedRequest & { fleet: string };

// useData identifies a read by one URL, so the fleets travel in its query.
function readLogs(url: string, signal: AbortSignal): Promise<FleetLog[]> {
  const [base, search] = url.split("?"), filters = new URLSearchParams(search), fleets = filters.getAll("fleet");
  filters.delete("fleet");
  return Promise.all(fleets.map(async (fleet) => ({ ...await get<RequestLog>(`${base}/${encodeURIComponent(fleet)}/requests?${filters}`, signal), fleet })));
}

function useLogs(tenant: string, fleets: string[], filters: Record<string, string | number>) {
  const url = fleets.length ? repeated(query(path("tenants", tenant, "fleets"), filters), "fleet", fleets) : "";
  return { url, ...useData<FleetLog[]>(url, { once: true, every: fleets.length > 3 ? 10_000 : 2000, read: readLogs }) };
}

export function Requests({ tenant }: { tenant: string }) {
  useTitle("Requests");
  const filters = Object.fromEntries(["host", "status", "path", "client", "request_id", "since"].map((name) => [name, parameters.value.get(name) ?? ""]));
  const fleet = parameters.value.get("fleet") ?? "", { data: list, error: noFleets } = useData<FleetList>(path("tenants", tenant, "fleets") + "?limit=1000", { once: true });
  const all = list?.items ?? [];
  const merged = all.filter((f) => f.revision && (!filters.client || mayChange(tenant, f.name))).sort((a, b) => b.proxies - a.proxies).slice(0, mostFleets);
  const skipped = fleet ? 0 : all.filter((f) => f.revision && f.proxies && !merged.includes(f)).length;
  const { url, data, error } = useLogs(tenant, fleet ? [fleet] : merged.map((f) => f.name), { ...filters, limit: mostRequests });
  const log = usePause(url, data);
  const { host, ...flags } = { ...filters, fleet: fleet || (all.length > 1 ? "FLEET" : "") } as Record<string, string>;
  const command = ["ecpctl logs", host && word(host), ...Object.entries(flags).map(([name, value]) => value && `--${name.replace("_", "-")} ${word(value)}`)];
  return (
    <main>
      <div class="row">
        <h1>Requests</h1>
        <div class="actions"><PauseButton list={log} /></div>
      </div>
      <p class="hint">Failed and slow requests, newest first. Other requests are not logged.</p>
      <div class="fields">
        <Filter name="request_id" label="Request ID" hint="x-request-id" />
        {hasRole("operator", tenant) && <Filter name="client" label="Client" hint="IP or CIDR" />}
        <Filter name="host" label="Host" hint="shop.example.com" />
        <Filter name="path" label="Path prefix" hint="/cart" />
        <Filter name="status" label="Status" hint="5xx or 404" />
        <ChoiceFilter name="since" label="Time range" choices={[["", "All kept"], ["1m", "Last minute"], ["10m", "Last 10 minutes"], ["1h", "Last hour"]]} />
        {(all.length > 1 || fleet) && <ChoiceFilter name="fleet" label="Fleet" choices={[["", "All fleets"], ...all.map((f): [string, string] => [f.name, f.name])]} />}
      </div>
      <Trouble error={error ?? noFleets} />
      {!fleet && (skipped > 0 || list?.next) && <p><Badge state="absent">Partial:</Badge> this covers {count(merged.length, "fleet")}. Choose a fleet to search another.</p>}
      {list && !url && <p>{filters.client ? "Searching by client address needs the operator role for a fleet with a configuration." : "No fleet has a configuration yet."}</p>}
      {log.shown && <div class="log" {...log.listeners}><Log tenant={tenant} logs={log.shown} limit={mostRequests} hosts /></div>}
      <Command text={command.filter(Boolean).join(" ")} />
    </main>
  );
}

export function RecentRequests({ tenant, fleet, host, since }: { tenant: string; fleet: string; host: string; since: string }) {
  const limit = 8, { url, data, error } = useLogs(tenant, [fleet], { host, since, limit });
  const log = usePause(url, data);
  return (
    <section aria-label="Failed and slow requests">
      <div class="row"><h2>Failed and slow requests</h2><div class="actions"><PauseButton list={log} /><a href={query(link(tenant, "requests"), { fleet, host })}>Search all</a></div></div>
      <Trouble error={error} />
      {log.shown && <div class="log" {...log.listeners}><Log tenant={tenant} logs={log.shown} limit={limit} hosts={host.includes("*") || host.startsWith(":")} /></div>}
    </section>
  );
}

function Log({ tenant, logs, limit, hosts }: { tenant: string; logs: FleetLog[]; limit: number; hosts: boolean }) {
  const [opened, open] = useState<Entry>();
  const entries = logs.flatMap(({ items, fleet }) => items.map((r) => ({ ...r, fleet }))).sort((a, b) => Date.parse(b.time) - Date.parse(a.time)).slice(0, limit);
  const clients = entries.some((r) => r.client), missing = new Map(logs.flatMap((l) => l.missing).map((m) => [m.node, m]));
  return (
    <>
      <MissingNodes missing={[...missing.values()]} />
      {logs.map((l) => (
        <>
          {l.hint && (logs.length === 1 || l.connected_proxies > 0) && <p class="hint"><Advice text={`Fleet ${l.fleet}: ${l.hint}`} /></p>}
          {l.reporting_proxies < l.connected_proxies && (
            <p><Badge state="absent">Partial:</Badge> {l.reporting_proxies.toLocaleString("en")} of {count(l.connected_proxies, "proxy", "proxies")} in fleet {l.fleet} send their requests.</p>
          )}
          {l.incomplete && <p><Badge state="absent">Partial:</Badge> a node could not keep up, and lost requests of fleet {l.fleet}.</p>}
        </>
      ))}
      {!entries.length && <p class="empty">No matching requests have been logged.</p>}
      <Rows all={entries} class="requests" head={<><th>Time</th><th>Status</th><th>Request</th><th>Reason</th><th class="number">Duration</th>{clients && <th>Client</th>}<th>More</th></>}>
        {(r) => (
          <tr key={`${r.time} ${r.proxy} ${r.request_id}`}>
            <td><time dateTime={r.time} title={formatDateTime(r.time)}>{clock(new Date(r.time))}</time></td>
            <td><Status of={r} /></td>
            <td><code class="reason">{r.method} {hosts && r.host}<wbr />{r.path}</code></td>
            <td class="detail">{r.reason}</td>
            <td class="number">{duration(r.duration_ms)}</td>
            {clients && <td><code>{r.client}</code></td>}
            <td><button type="button" class="quiet" onClick={() => open(r)}>Details</button></td>
          </tr>
        )}
      </Rows>
      {entries.length === mostRequests && <p class="hint">These are the newest {mostRequests} requests. Use the filters to find older ones.</p>}
      {opened && <Panel title="Request" close={() => open(undefined)}><Details tenant={tenant} entry={opened} /></Panel>}
    </>
  );
}

function clock(time: Date): string { return time.toDateString() === new Date().toDateString() ? formatTime(time) : formatDateTime(time); }

/** Everything in the log failed or was slow, so status 200 is never green. */
function Status({ of: r }: { of: LoggedRequest }) {
  const mild = r.cause === "slow" || r.cause === "client_left" || r.status >= 400 && r.status < 500;
  return <Badge state={mild ? "degraded" : "failing"}>{r.grpc_status ? `gRPC ${r.grpc_status}` : r.status || "none"}</Badge>;
}

function Details({ tenant, entry: r }: { tenant: string; entry: Entry }) {
  const texts = {
    "Time": formatDateTime(r.time), "Method": r.method, "Host": r.host, "Path": r.path, "HTTP status": r.status, "Duration": duration(r.duration_ms),
    "Request ID": r.request_id, "Client": r.client, "Route": r.route, "Policy": r.policy, "Backend": r.backend, "Cause": r.cause, "Envoy's details": r.details,
  };
  return (
    <>
      <p class="detail"><Status of={r} /> <b>{r.reason}</b></p>
      <dl class="facts">
        {Object.entries(texts).map(([name, text]) => !!text && <><dt>{name}</dt><dd>{text}</dd></>)}
        {r.site && <><dt>Site</dt><dd><a href={link(tenant, "sites", r.fleet, r.site)}>{r.site}</a></dd></>}
        <dt>Proxy</dt><dd><a href={link(tenant, "proxies", r.proxy)}>{r.proxy}</a> in fleet <a href={link(tenant, "fleets", r.fleet)}>{r.fleet}</a></dd>
      </dl>
    </>
  );
}
