// Traffic health: how to read it, and how every page words it.
import { path } from "../client/api";
import { useData, type Data } from "../client/live";
import { Badge, count, few } from "./parts";
import type { ClusterTraffic, FleetTraffic, ListenerTraffic, MissingNode, SiteTraffic, TrafficHealth, TrafficSummary } from "../wire";

/** The figures that clusters and listeners have in common. */
export type TrafficStats = Omit<ClusterTraffic | ListenerTraffic, "name">;

type Health = TrafficHealth | SiteTraffic["health"];

const pollMs = 2000;

/** Polls live traffic. After a failed request it has no data, because old data could claim that all is well. */
export function useLive<T>(url: string): Data<T> {
  const read = useData<T>(url, { once: true, every: pollMs });
  return read.error ? { ...read, data: undefined } : read;
}

export function trafficPath(tenant: string, fleet: string): string { return path("tenants", tenant, "fleets", fleet, "traffic"); }

/** Appends a parameter once for each value. */
export function repeated(url: string, name: string, values: string[]): string {
  return values.reduce((to, value) => `${to}${to.includes("?") ? "&" : "?"}${name}=${encodeURIComponent(value)}`, url);
}

/** Orders health values: 2 for failing, 1 for degraded and slow, and otherwise 0. */
export function severity(health?: Health): number { return health === "failing" ? 2 : health === "degraded" || health === "slow" ? 1 : 0; }

export function HealthBadge({ health = "no_data" }: { health?: Health }) {
  return <Badge state={health}>{health.replace("_", " ")}</Badge>;
}

/** Formats a measurement with about three significant digits. */
export function figure(n?: number): string {
  if (n === undefined) return "–";
  return n > 0 && n < 0.1 ? "<0.1" : n.toLocaleString("en", { maximumFractionDigits: n < 10 ? 1 : 0 });
}

/** Summarizes rates: "120 req/s, 3% 5xx". TCP traffic has only connections. */
export function rates(t: Pick<TrafficStats, "requests_per_second" | "error_percent"> & Partial<TrafficStats>): string {
  if (!t.requests_per_second) return t.connections_per_second ? `${figure(t.connections_per_second)} conn/s` : "";
  return `${figure(t.requests_per_second)} req/s, ${figure(t.error_percent)}% 5xx`;
}

/** Returns the reason for a health value, without the share of errors that `rates` already shows. */
export function cause(t: TrafficStats): string { return t.reason?.replace(/^[\d.]+% 5xx(: |$)/, "") ?? ""; }

/** A fleet's traffic health. It is marked as partial if it does not cover all proxies. */
export function FleetHealth({ traffic: t, missing }: { traffic?: TrafficSummary; missing?: MissingNode[] }) {
  const partial = t && t.health !== "no_data" && (!!missing?.length || t.truncated || t.reporting_proxies < t.connected_proxies);
  return <><HealthBadge health={t?.health} />{partial && <small> (partial)</small>}</>;
}

/** Shows a text from the API as text, with its quoted commands set as code. */
export function Advice({ text }: { text: string }) {
  const sentence = text.charAt(0).toUpperCase() + text.slice(1);
  return <>{sentence.split(/"((?:ecpctl|ecp-agent) [^"]*)"/).map((part, i) => (i % 2 ? <code>{part}</code> : part))}.</>;
}

export function MissingNodes({ missing }: { missing?: MissingNode[] }) {
  return <>{missing?.map((m) => (
    <p key={m.node}><Badge state="absent">Traffic on node {m.node} is not included:</Badge> {m.reason}.</p>
  ))}</>;
}

/** Says why fleets with proxies have no traffic data, once for each reason. */
export function MissingMetrics({ of = [] }: { of?: TrafficSummary[] }) {
  const silent = of.filter((t) => t.health === "no_data" && t.connected_proxies > 0 && t.reason);
  return <>{[...new Set(silent.map((t) => t.reason))].map((reason) => {
    const fleets = silent.filter((t) => t.reason === reason).map((t) => t.fleet);
    return <details key={reason} class="hint"><summary>No metrics from the proxies of {few(fleets)}</summary><Advice text={reason!} /></details>;
  })}</>;
}

/** Says what the traffic figures of a fleet lack, and how to get it. */
export function Coverage({ traffic: { data: t, error } }: { traffic: Data<FleetTraffic> }) {
  if (error) return <p class="hint">No traffic data: {error.message}</p>;
  if (!t) return null;
  return (
    <>
      {t.health === "no_data" ? <p class="hint">No traffic data. {t.reason && <Advice text={t.reason} />}</p>
        : t.reporting_proxies < t.connected_proxies && (
          <p class="hint">Traffic covers {t.reporting_proxies.toLocaleString("en")} of {count(t.connected_proxies, "connected proxy", "connected proxies")}.</p>
        )}
      {t.truncated && <p class="hint">Some traffic is not included, because a node reached its memory limit for metrics.</p>}
      <MissingNodes missing={t.missing} />
    </>
  );
}
